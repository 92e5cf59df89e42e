// A cluster client with Jedis, which reads from primaries only.
import java.util.Arrays;
import java.util.HashSet;
import java.util.Scanner;
import java.util.stream.Collectors;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;

public class JedisClient {
    public static void main(String[] arguments) {
        var hasTls = !System.getenv("TLS").isEmpty();
        for (var store : hasTls ? new String[] {"keyStore", "trustStore"} : new String[0]) {
            System.setProperty("javax.net.ssl." + store, store + ".p12");
            System.setProperty("javax.net.ssl." + store + "Password", "password");
        }
        var seeds = Arrays.stream(arguments).skip(1).map(HostAndPort::from).collect(Collectors.toSet());
        var config = DefaultJedisClientConfig.builder().password(System.getenv("PASSWORD")).ssl(hasTls).build();
        var client = new JedisCluster(seeds, config);
        System.out.println("ready");
        for (var input = new Scanner(System.in); input.hasNext(); ) {
            String request = input.next(), key = input.next();
            try {
                Object reply = switch (request) {
                    case "incr" -> client.incr(key);
                    case "scan" -> client.scanIteration(1000, key).collect(new HashSet<>()).size();
                    default -> client.get(key);
                };
                System.out.println("+" + reply);
            } catch (RuntimeException error) {
                System.out.println("-" + error.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }
}
