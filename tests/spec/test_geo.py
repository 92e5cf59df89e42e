"""Geospatial commands, as a client sees them."""

import pytest

from tests.support.engine_client import EngineClient, refused


@pytest.fixture
def sicily(kv: EngineClient) -> EngineClient:
    """A client of an engine that knows two towns."""
    kv("GEOADD", "sicily", 13.361389, 38.115556, "Palermo", 15.087269, 37.502669, "Catania")
    return kv


def test_geoadd_stores_members_in_a_sorted_set(sicily: EngineClient) -> None:
    assert sicily("TYPE", "sicily") == "zset"
    assert sicily("ZSCORE", "sicily", "Palermo") == "3479099956230698"


def test_geoadd_is_propagated_as_zadd(kv: EngineClient) -> None:
    sent, events = kv.propagated(), kv.events()
    assert kv("GEOADD", "g", "CH", 13, 38, "p") == 1
    assert kv("GEOADD", "g", "CH", 13, 38, "p") == 0
    assert sent == [[b"zadd", b"g", b"CH", b"3479065152021743", b"p"]]
    assert events == [("new", "g"), ("zadd", "g")]


def test_geoadd_adds_or_moves_only_as_requested(sicily: EngineClient) -> None:
    assert sicily("GEOADD", "sicily", "NX", 0, 0, "Palermo", 0, 0, "Null Island") == 1
    assert sicily("GEOADD", "sicily", "XX", "CH", 1, 1, "Null Island", 2, 2, "nobody") == 1
    assert sicily("ZCARD", "sicily") == 3


def test_geoadd_refuses_invalid_coordinates_and_adds_nothing(kv: EngineClient) -> None:
    with refused("ERR invalid longitude,latitude pair 200.000000,90.000000"):
        kv("GEOADD", "g", 1, 1, "fine", 200, 90, "p")
    with refused("ERR syntax error"):
        kv("GEOADD", "g", "NX", "XX", 1, 1, "p")
    with refused("ERR value is not a valid float"):
        kv("GEOADD", "g", "east", 1, "p")
    assert kv("EXISTS", "g") == 0


def test_geopos_returns_the_shortest_exact_coordinates(sicily: EngineClient) -> None:
    assert sicily("GEOPOS", "sicily", "Palermo", "nobody") == [["13.361389338970184", "38.1155563954963"], None]
    assert sicily.other(resp3=True).raw("GEOPOS", "sicily", "Palermo") == (
        b"*1\r\n*2\r\n,13.361389338970184\r\n,38.1155563954963\r\n"
    )


def test_geohash_returns_11_characters(sicily: EngineClient) -> None:
    assert sicily("GEOHASH", "sicily", "Palermo", "nobody") == ["sqc8b49rny0", None]


def test_geodist_converts_to_each_unit(sicily: EngineClient) -> None:
    assert sicily("GEODIST", "sicily", "Palermo", "Catania") == "166274.1516"
    assert sicily("GEODIST", "sicily", "Palermo", "Catania", "km") == "166.2742"
    assert sicily("GEODIST", "sicily", "Palermo", "Catania", "MI") == "103.3182"
    assert sicily("GEODIST", "sicily", "Palermo", "nobody") is None
    with refused("ERR unsupported unit provided. please use M, KM, FT, MI"):
        sicily("GEODIST", "sicily", "Palermo", "Catania", "miles")


def test_geosearch_byradius_finds_the_members_in_a_circle(sicily: EngineClient) -> None:
    search = ("GEOSEARCH", "sicily", "FROMLONLAT", 15, 37, "BYRADIUS", 200, "km")
    assert sicily(*search, "ASC") == ["Catania", "Palermo"]
    assert sicily(*search, "DESC", "COUNT", 1) == ["Palermo"]
    assert sicily(*search, "WITHDIST", "COUNT", 1) == [["Catania", "56.4413"]]


def test_geosearch_bybox_finds_the_members_in_a_box(sicily: EngineClient) -> None:
    assert sicily("GEOSEARCH", "sicily", "FROMMEMBER", "Palermo", "BYBOX", 400, 200, "km", "ASC") == [
        "Palermo",
        "Catania",
    ]
    assert sicily("GEOSEARCH", "sicily", "FROMMEMBER", "Palermo", "BYBOX", 400, 100, "km") == ["Palermo"]


def test_georadius_options_reply_in_a_fixed_order(sicily: EngineClient) -> None:
    words = ("WITHCOORD", "WITHHASH", "WITHDIST")
    (told,) = sicily("GEORADIUS", "sicily", 15, 37, 100, "km", *words)
    assert told == ["Catania", "56.4413", 3479447370796909, ["15.087267458438873", "37.50266842333162"]]


def test_geosearch_count_any_stops_at_the_first_matches(sicily: EngineClient) -> None:
    words = ("GEOSEARCH", "sicily", "FROMLONLAT", 15, 37, "BYRADIUS", 200, "km")
    assert len(sicily(*words, "COUNT", 1, "ANY")) == 1
    with refused("ERR the ANY argument requires COUNT argument"):
        sicily(*words, "ANY")


def test_geosearchstore_stores_geohashes_or_distances(sicily: EngineClient) -> None:
    events = sicily.events()
    words = ("sicily", "FROMLONLAT", 15, 37, "BYRADIUS", 100, "km")
    assert sicily("GEOSEARCHSTORE", "d", *words) == 1
    assert sicily("ZRANGE", "d", 0, -1, "WITHSCORES") == ["Catania", "3479447370796909"]
    assert sicily("GEOSEARCHSTORE", "d", *words, "STOREDIST") == 1
    assert float(sicily("ZSCORE", "d", "Catania")) == pytest.approx(56.4413, abs=1e-4)
    assert ("geosearchstore", "d") in events
    assert sicily("GEORADIUS", "sicily", 15, 37, 100, "km", "STORE", "e") == 1
    assert events[-1] == ("georadiusstore", "e")


def test_geosearchstore_without_matches_deletes_the_destination(sicily: EngineClient) -> None:
    sicily("SET", "d", "x")
    assert sicily("GEOSEARCHSTORE", "d", "nowhere", "FROMMEMBER", "x", "BYRADIUS", 1, "km") == 0
    assert sicily("EXISTS", "d") == 0


def test_store_is_refused_with_withdist_and_in_georadius_ro(sicily: EngineClient) -> None:
    with refused("ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options"):
        sicily("GEORADIUS", "sicily", 15, 37, 100, "km", "STORE", "d", "WITHDIST")
    with refused("ERR syntax error"):
        sicily("GEORADIUS_RO", "sicily", 15, 37, 100, "km", "STORE", "d")


def test_geosearch_requires_one_centre_and_one_shape(sicily: EngineClient) -> None:
    with refused("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for geosearch"):
        sicily("geosearch", "sicily", "BYRADIUS", 1, "km", "ASC", "COUNT", 1)
    with refused("ERR exactly one of BYRADIUS and BYBOX can be specified for GEOSEARCH"):
        sicily("GEOSEARCH", "sicily", "FROMLONLAT", 1, 1, "ASC", "COUNT", 1)
    with refused("ERR could not decode requested zset member"):
        sicily("GEORADIUSBYMEMBER", "sicily", "nobody", 1, "km")
    with refused("ERR radius cannot be negative"):
        sicily("GEORADIUSBYMEMBER_RO", "sicily", "Palermo", -1, "km")


def test_geo_commands_treat_a_missing_key_as_empty(kv: EngineClient) -> None:
    assert kv("GEOSEARCH", "nowhere", "FROMMEMBER", "x", "BYRADIUS", 1, "km") == []
    assert kv("GEORADIUSBYMEMBER", "nowhere", "x", "anything", "at all") == []
    assert kv("GEOPOS", "nowhere", "x") == [None]
    assert kv("GEODIST", "nowhere", "x", "y") is None


def test_georadius_with_an_infinite_radius_finds_all_members(sicily: EngineClient) -> None:
    assert len(sicily("GEORADIUS", "sicily", -120, -40, "inf", "km")) == 2
