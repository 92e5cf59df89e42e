"""Address parsing: accepted forms, and precise errors for the rest."""

import click
import pytest
from click.testing import CliRunner
from shardkv_cli.access import Access, access_options
from shardkv_cli.address import Address, Place, address_word, address_words, parse_address, parse_place


@pytest.mark.parametrize(
    ("text", "host", "port"), [("127.0.0.1:7000", "127.0.0.1", 7000), ("[::1]:7000", "::1", 7000), ("db:1", "db", 1)]
)
def test_addresses_are_read_and_shown_as_they_were(text: str, host: str, port: int) -> None:
    assert parse_address(text) == Address(host, port)
    assert str(parse_address(text)) == text


@pytest.mark.parametrize(
    "text",
    [
        " db:7000 ",
        "db:7000,",
        "'db:7000'",
        "\u201cdb:7000\u201d",
        "\ufeffdb:7000\r",
        "\u00a0db:7000",
        "db:7000/",
        "db:7000/0",
        "db:7000@17000",
        "db:7000@17000,name-of-db",
        "db:7000@17000,,shard-id=ab12,nodename=x",
        "redis://db:7000",
        "redis://db:7000/0?timeout=1",
        "valkey://db:7000",
        "tcp://db:7000",
    ],
)
def test_an_address_is_found_in_pasted_text(text: str) -> None:
    assert parse_place(text) == Place(Address("db", 7000))


def test_cluster_nodes_shows_ipv6_without_brackets() -> None:
    assert parse_address("::1:7000@17000") == Address("::1", 7000)


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("redis://db", Place(Address("db", 6379))),
        ("redis://[::1]", Place(Address("::1", 6379))),
        ("redis://ann:p%40w:d@[::1]:7000/3", Place(Address("::1", 7000), "ann", "p@w:d")),
        ("rediss://:secret@db:7000", Place(Address("db", 7000), None, "secret", tls=True)),
        ("redis://secret@db:7000", Place(Address("db", 7000), None, "secret")),
        ("ann:secret@db:7000", Place(Address("db", 7000), "ann", "secret")),
    ],
)
def test_a_url_says_more_than_the_address(text: str, place: Place) -> None:
    assert parse_place(text) == place


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "is not HOST:PORT"),
        ("7000", "is not HOST:PORT"),
        ("host", "is not HOST:PORT"),
        (":7000", "is not HOST:PORT"),
        ("host:", "the port must be a number"),
        ("h:0", "from 1 to 65535"),
        ("h:65536", "from 1 to 65535"),
        ("h:7²", "the port must be a number"),
        ("h:-1", "the port must be a number"),
        ("::1:7000", "must be in brackets"),
        ("[fe80::xy]:7000", "'fe80::xy' is not an IPv6 address"),
        ("a:1,b:2", "names several nodes"),
        ("redis://a:1,b:2", "names several nodes"),
        ("redis://:7000", "names no host"),
        ("redis://[::1", "Invalid IPv6 URL"),
        ("unix:///run/redis.sock", "over TCP"),
        ("https://db:7000", "not the URL of a Redis server"),
    ],
)
def test_an_invalid_address_is_refused_with_the_cause(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=r".") as caught:
        parse_address(text)
    assert cause in str(caught.value)


def test_one_argument_may_hold_a_list_of_nodes() -> None:
    nodes = (Address("a", 1), Address("b", 2))
    for text in ("a:1 b:2", "a:1,b:2", "a:1, b:2,", "\ufeffa:1\r\nb:2\r\n\r\n", "redis://a:1;redis://b:2"):
        assert address_words(text) == nodes, text
    assert address_words("a:1@10001,name") == nodes[:1]
    assert address_words("\r\n") == ()


def test_a_url_counts_more_than_the_environment_and_less_than_an_option() -> None:
    @click.command()
    @click.argument("address", type=address_word)
    @access_options
    def show(address: Address, access: Access) -> None:
        click.echo(f"{address} {access.user} {access.password} {access.tls is not None}")

    def shown(*words: str) -> str:
        result = CliRunner().invoke(show, words, env={"REDISCLI_AUTH": "env"})
        assert result.exit_code == 0, result.output
        return result.output.strip()

    assert shown("a:1") == "a:1 None env False"
    assert shown("rediss://ann:url@a:1") == "a:1 ann url True"
    assert shown("redis://ann:url@a:1", "-a", "typed") == "a:1 None typed False"
