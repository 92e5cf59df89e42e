"""Errors for unusable certificates and keys name the file and the cause."""

import ssl
from pathlib import Path

import pytest
import trustme
from shardkv_node.clients.pem import trouble

from tests.support.certificates import Authority


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Valid files (node, locked, other) and commonly damaged variants."""
    folder = tmp_path_factory.mktemp("pem")
    authority = Authority(folder)
    certificate, _ = authority.issue("node")
    authority.issue("other")
    authority.issue("locked", "right")
    trustme.CA(key_type=trustme.KeyType.RSA).private_key_pem.write_to_path(folder / "rsa.key")
    text = certificate.read_text()
    (folder / "binary.pem").write_bytes(
        ssl.PEM_cert_to_DER_cert(text.partition("-----END CERTIFICATE-----")[0] + ssl.PEM_FOOTER)
    )
    (folder / "notepad.pem").write_text(text, encoding="utf-16")
    (folder / "cut.pem").write_text(text[:300])
    (folder / "empty.pem").write_text("")
    return folder


@pytest.mark.parametrize(
    ("certificate", "key", "password", "cause"),
    [
        ("locked.pem", "locked.key", "wrong", "locked.key: bad decrypt, the password is wrong"),
        ("locked.pem", "locked.key", "", "locked.key: bad decrypt, the key needs its password"),
        ("node.pem", "other.key", "", "other.key is the key of another certificate than "),
        ("node.pem", "rsa.key", "", "do not belong together"),
        ("binary.pem", "node.key", "", "binary.pem is not PEM but binary (DER or PKCS#12)"),
        ("notepad.pem", "node.key", "", "save it as plain text, without a byte order mark"),
        ("empty.pem", "node.key", "", "empty.pem is not PEM: no start line of a certificate"),
        ("node.pem", "node.pem", "", "node.pem is not PEM: no start line of a private key"),
        ("cut.pem", "node.key", "", "is damaged"),
        ("node.pem", "nowhere.key", "", "nowhere.key: No such file or directory"),
    ],
)
def test_the_cause_is_reported(files: Path, certificate: str, key: str, password: str, cause: str) -> None:
    paths = str(files / certificate), str(files / key)
    with pytest.raises(OSError, match=r".") as refused:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(*paths, password=lambda: password)
    assert cause in trouble(*paths, refused.value, password=bool(password))
