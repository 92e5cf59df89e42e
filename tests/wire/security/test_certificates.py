"""A node tries its certificate as its peers would, and tells when it expires."""

import json
import subprocess
from datetime import UTC, datetime, timedelta

import pytest
from shardkv_cli.survey.view import parse_info
from shardkv_node.clients.certificates import expiry_times

from tests.support.certificates import Authority
from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.wire.metrics.scraping import families, value

pytestmark = pytest.mark.wire


def in_days(days):
    return datetime.now(UTC) + timedelta(days=days)


def install(client, files):
    return client("CONFIG", "SET", "tls-cert-file", str(files[0]), "tls-key-file", str(files[1]))


def info(client):
    return parse_info(client.must("INFO", "server").decode())


def findings(node, severity):
    found = json.loads(run_admin("check", f"127.0.0.1:{node.port}", "--json").stdout)[severity]
    return [each["text"] for each in found if each["kind"].startswith("certificate")]


def test_the_expiry_of_each_certificate_in_a_file_is_read(tmp_path):
    ends = [datetime(year, 2, 3, 4, 5, 6, tzinfo=UTC) for year in (2001, 2049, 2050, 2999)]
    texts = [Authority(tmp_path).issue("node", not_after=end)[0].read_text() for end in ends]
    damaged = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
    (tmp_path / "all.pem").write_text("a comment\n".join([damaged, *texts]), newline="\r\n")
    assert expiry_times(str(tmp_path / "all.pem")) == [end.timestamp() for end in ends]


def test_config_set_refuses_a_certificate_that_peers_would_refuse(tmp_path, cluster_nodes):
    authority, metrics, only = Authority(tmp_path), free_port(), (tmp_path / "only.pem", tmp_path / "only.key")
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=only -addext extendedKeyUsage=serverAuth"
    subprocess.run([*request.split(), "-out", only[0], "-keyout", only[1]], check=True, capture_output=True)
    authority.file.write_text(authority.file.read_text() + only[0].read_text())
    [node] = cluster_nodes(1, **authority.options(tls_port=free_port(), tls_cluster="yes", metrics_port=metrics))
    with node.client() as client:
        assert install(client, authority.issue("short", not_after=in_days(3))) == "OK"
        assert "has expired" in install(client, authority.issue("old", not_after=in_days(-1))).text
        assert "not yet valid" in install(client, authority.issue("early", not_before=in_days(1))).text
        assert "extended key usage clientAuth" in install(client, only).text
        assert 2 * 86400 < int(info(client)["tls_server_cert_expires_in_seconds"]) <= 3 * 86400
        assert 2 * 86400 < value(families(metrics), "redis_tls_server_cert_expires_in_seconds") <= 3 * 86400
        assert findings(node, "warnings") == [
            f"the server certificate of 127.0.0.1:{node.port} expires within 3 day(s)"
        ]

        certificate, key = map(str, authority.issue("client"))
        client.must("CONFIG", "SET", "tls-client-cert-file", certificate, "tls-client-key-file", key)
        assert install(client, only) == "OK"


def test_a_node_starts_with_an_expired_certificate_and_says_so_until_it_is_replaced(tmp_path, cluster_nodes):
    authority = Authority(tmp_path)
    options = authority.options(tls_port=free_port(), tls_cluster="yes")
    authority.issue("node", not_after=in_days(-1))
    [node] = cluster_nodes(1, **options)
    assert "certificate has expired" in findings(node, "problems")[0]
    with node.client() as client:
        assert int(info(client)["tls_server_cert_expires_in_seconds"]) < 0
        assert install(client, authority.issue("node")) == "OK"
        assert "tls_cert_problem" not in info(client)
