# One primary and two replicas behind the Service "shardkv": see docs/containers.md. These manifests are tested
# with a real API server and its controllers, but they have not run under a kubelet.
#
#   kubectl create secret generic kv --from-literal=password=... --from-literal=bus-secret=...
#   kubectl apply -f examples/kubernetes/shardkv.yaml
#   examples/kubernetes/update.sh     # after each change of the StatefulSet

# For applications: redis://:PASSWORD@shardkv:6379 is one standalone server.
apiVersion: v1
kind: Service
metadata: { name: shardkv }
spec:
  selector: { app: shardkv }
  ports: [{ name: redis, port: 6379, targetPort: endpoint }]
---
# For the nodes, which must find each other before they are ready.
apiVersion: v1
kind: Service
metadata: { name: kv }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shardkv }
  ports:
    - { name: node, port: 7000 }
    - { name: metrics, port: 9121 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: kv }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shardkv } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: kv }
spec:
  serviceName: kv
  replicas: 3
  # No pod is ready before all three have started once.
  podManagementPolicy: Parallel
  # A rolling update ignores the disruption budget, and can stop a pod while another is down. So a change of this
  # StatefulSet stops no pod. update.sh then evicts the outdated pods, each when the budget allows it.
  updateStrategy: { type: OnDelete }
  selector: { matchLabels: { app: shardkv } }
  template:
    metadata: { labels: { app: shardkv } }
    spec:
      terminationGracePeriodSeconds: 65 # a minute for the node, after preStop
      automountServiceAccountToken: false
      enableServiceLinks: false # they would set SHARDKV_PORT
      securityContext:
        { runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999, seccompProfile: { type: RuntimeDefault } }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: shardkv } }
      volumes:
        - name: secret
          secret: { secretName: kv, defaultMode: 0440, items: [{ key: bus-secret, path: bus-secret }] }
      containers:
        - name: node
          image: shardkv # built from examples/containers/Dockerfile: put your registry and tag here, and below
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: REDISCLI_AUTH, valueFrom: { secretKeyRef: { name: kv, key: password } } }
          args: [
              --port, "7000",
              --endpoint-port, "6379",
              --metrics-port, "9121",
              --requirepass, $(REDISCLI_AUTH),
              --cluster-enabled, "yes",
              --cluster-auth-secret-file, /etc/shardkv/bus-secret,
              --cluster-announce-ip, $(POD_IP),
              --cluster-seeds, "kv:7000",
              --cluster-node-timeout, "2000",
              --durability, quorum,
              --min-replicas-to-write, "1",
              --appendonly, "yes",
              --save, "",
              --repl-backlog-size, 256mb,
              --maxmemory, 1280mb, # 1 GB for the data, plus the backlog
            ]
          ports:
            - { name: endpoint, containerPort: 6379 }
            - { name: replica, containerPort: 16379 }
            - { name: node, containerPort: 7000 }
            - { name: bus, containerPort: 17000 }
            - { name: metrics, containerPort: 9121 }
          # The Service drops a stopping pod only after a moment, and sends it new connections until then.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          # Not PING, which an empty node answers too.
          # A failover takes a few seconds, in which the pods stay ready and let new connections wait.
          readinessProbe: { httpGet: { path: /ready, port: metrics }, periodSeconds: 2, failureThreshold: 5 }
          livenessProbe:
            { httpGet: { path: /health, port: metrics }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12 }
          # Twice maxmemory, 100 MB, and 256 MB for each replica: see docs/sizing.md.
          resources:
            requests: { cpu: "1", memory: 3200Mi }
            limits: { memory: 3200Mi }
          volumeMounts: [{ name: data, mountPath: /data }, { name: secret, mountPath: /etc/shardkv, readOnly: true }]
        # Forms the cluster, or puts a node with an empty disk in the place of its predecessor. Then it sleeps.
        - name: join
          image: shardkv
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: REDISCLI_AUTH, valueFrom: { secretKeyRef: { name: kv, key: password } } }
          workingDir: /tmp
          command:
            - sh
            - -c
            - |
              trap 'exit 0' TERM
              shardkv-admin join $(POD_IP):7000 kv-0.kv:7000 kv-1.kv:7000 kv-2.kv:7000 --timeout 2 &
              wait $! || exit
              touch joined
              sleep infinity &
              wait
          readinessProbe: { exec: { command: [test, -f, joined] }, periodSeconds: 2 }
          resources:
            requests: { cpu: 10m, memory: 128Mi }
            limits: { memory: 128Mi }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 8Gi } }
