"""redis-om, RedisVL, langchain-redis and langgraph-checkpoint-redis in process, on a node and on a cluster.

They are large and not among the test dependencies, so only ``make search-libraries`` runs this file.
"""

# The libraries are not installed where types are checked.
# mypy: disable-error-code="import-not-found, misc, call-arg"

from collections.abc import Iterator
from operator import add
from typing import Annotated, Any, NamedTuple, TypedDict
from zlib import crc32

import pytest
import redis
from langchain_core.embeddings import Embeddings
from langchain_core.outputs import Generation
from langchain_redis import RedisChatMessageHistory, RedisSemanticCache, RedisVectorStore
from langgraph.checkpoint.redis import RedisSaver
from langgraph.graph import START, StateGraph
from langgraph.store.redis import RedisStore
from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, Migrator
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import MessageHistory, SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, HybridQuery, RangeQuery, VectorQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.redis.utils import array_to_buffer
from redisvl.utils.vectorize import CustomVectorizer

import shardkv

pytestmark = pytest.mark.filterwarnings("default")  # the libraries warn of their own deprecations

#: For libraries that do not accept a RedisCluster.
plain_client = pytest.mark.parametrize("target", ["process", "node", "proxy"], indirect=True)

DIMENSION = 64
TEXTS = ["red running shoes", "blue winter jacket", "green garden hose", "red wine glasses"]


def embed(text: str, **options: object) -> list[float]:
    buckets = [crc32(word.encode()) % DIMENSION for word in text.split()]
    return [float(buckets.count(at)) for at in range(DIMENSION)]


class HashedWords(Embeddings):
    def embed_documents(self, texts: list[str]) -> list[list[float]]:
        return list(map(embed, texts))

    def embed_query(self, text: str) -> list[float]:
        return embed(text)


class Target(NamedTuple):
    url: str
    clustered: bool = False

    def client(self, **options: Any) -> Any:
        if self.clustered:  # RedisVL reads a RedisCluster's FT.INFO as a RESP2 list
            return redis.RedisCluster.from_url(self.url, protocol=2, **options)
        return redis.Redis.from_url(self.url, **options)


def _targets(kind: str) -> Iterator[Target]:
    if kind == "process":
        with shardkv.InProcess().redirect():
            yield Target("redis://in-process.invalid")
    else:
        with shardkv.Server() if kind == "node" else shardkv.Cluster(3, 0, cluster_proxy=kind == "proxy") as started:
            yield Target(started.url, clustered=kind == "cluster")


@pytest.fixture(params=["process", "node", "cluster", "proxy"])
def target(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Target]:
    for started in _targets(request.param):
        monkeypatch.setenv("REDIS_URL", started.url)
        monkeypatch.setattr("redis_om.connections.URL", started.url)
        yield started


@plain_client
def test_redis_om_finds_its_models(target: Target) -> None:
    client = target.client(decode_responses=True)

    class Address(EmbeddedJsonModel, index=True):
        city: str = Field(index=True)

        class Meta:
            database = client
            embedded = True

    class Person(JsonModel, index=True):
        name: str = Field(index=True)
        age: int = Field(index=True, sortable=True)
        bio: str = Field(index=True, full_text_search=True)
        skills: list[str] = Field(index=True)
        address: Address

        class Meta:
            database = client

    class Order(HashModel, index=True):
        email: str = Field(index=True)

        class Meta:
            database = client

    Migrator(conn=client).run()
    for age, bio in enumerate(TEXTS, 30):
        Person(name=f"p{age}", age=age, bio=bio, skills=bio.split(), address=Address(city=f"Town {age % 2}")).save()
        Order(email=f"p-{age}@example.com").save()
    model: Any = Person
    assert [person.age for person in Person.find(model.age > 31).sort_by("-age").all()] == [33, 32]
    assert Person.find((model.address.city == "Town 1") & (model.skills << ["red"])).first().age == 33
    assert Person.find(model.bio % "jackets").first().age == 31
    assert Person.find(~(model.name == "p30")).count() == 3
    Order.find(Order.email == "p-30@example.com").delete()
    assert Order.find().count() == 3


@pytest.mark.parametrize("storage", ["hash", "json"])
def test_redisvl_filters_and_ranks(target: Target, storage: str) -> None:
    kinds = {"text": "text", "color": "tag", "price": "numeric", "place": "geo"}
    vectors = {"name": "v", "type": "vector", "attrs": {"dims": DIMENSION, "algorithm": "hnsw"}}
    fields = [*({"name": name, "type": kind} for name, kind in kinds.items()), vectors]
    schema = {"index": {"name": "shop", "prefix": "shop", "storage_type": storage}, "fields": fields}
    index = SearchIndex.from_dict(schema, redis_client=target.client())
    index.create(overwrite=True)
    for price, text in enumerate(TEXTS):
        vector = embed(text) if storage == "json" else array_to_buffer(embed(text), "float32")
        index.load([{"text": text, "color": text.split()[0], "price": price, "place": f"{price},50", "v": vector}])

    def found(query: object) -> list[int]:
        return [TEXTS.index(row["text"]) for row in index.query(query)]

    assert found(VectorQuery(embed("wine"), "v", ["text"], Tag("color") == "red")) == [3, 0]
    assert found(RangeQuery(embed(TEXTS[2]), "v", ["text"], distance_threshold=0.1)) == [2]
    assert found(FilterQuery((Num("price") >= 1) & (Text("text") % "jack*"), ["text"])) == [1]
    assert found(FilterQuery(Geo("place") == GeoRadius(2, 50, 10, "km"), ["text"])) == [2]
    assert index.query(CountQuery(Tag("color") != "red")) == 2
    for hybrid in (AggregateHybridQuery, HybridQuery):
        assert found(hybrid("red wine", "text", embed("glasses"), "v", return_fields=["text"], stopwords=None))[0] == 3
    assert SearchIndex.from_existing("shop", redis_client=target.client()).schema.field_names == [*kinds, "v"]
    index.delete()
    assert not index.exists()


def test_redisvl_caches_remembers_and_routes(target: Target) -> None:
    shared = {"redis_client": target.client(), "vectorizer": CustomVectorizer(embed)}
    cache = SemanticCache("answers", distance_threshold=0.3, ttl=60, **shared)
    cache.store("the capital of france", "Paris")
    assert [hit["response"] for hit in cache.check("capital of france")] == ["Paris"]
    assert cache.check("tallest mountain") == []

    plain, semantic = MessageHistory("plain", redis_client=target.client()), SemanticMessageHistory("chat", **shared)
    for history in (plain, semantic):
        for text in TEXTS:
            history.add_message({"role": "user", "content": text})
        assert history.get_recent(top_k=2, as_text=True) == TEXTS[2:]
    assert semantic.get_relevant("winter jacket", as_text=True) == [TEXTS[1]]

    routes = [Route(name="clothes", references=TEXTS[:2]), Route(name="home", references=TEXTS[2:])]
    assert SemanticRouter("topics", routes, **shared)("garden hose").name == "home"


@plain_client
def test_langchain_stores_vectors_answers_and_messages(target: Target) -> None:
    client = target.client()
    store = RedisVectorStore(HashedWords(), redis_client=client, metadata_schema=[{"name": "color", "type": "tag"}])
    store.add_texts(TEXTS, [{"color": text.split()[0]} for text in TEXTS])
    assert store.similarity_search("garden hose", k=1)[0].page_content == TEXTS[2]
    assert [hit.page_content for hit in store.similarity_search("wine", filter=Tag("color") == "red")] == TEXTS[::-3]

    cache = RedisSemanticCache(HashedWords(), redis_url=target.url, redis_client=client)
    cache.update("the capital of france", "model", [Generation(text="Paris")])
    assert cache.lookup("capital of france", "model")[0].text == "Paris"

    history = RedisChatMessageHistory("session-1", redis_url=target.url, redis_client=client)
    for text in TEXTS:
        history.add_user_message(text)
    assert [message.content for message in history.messages] == TEXTS
    history.clear()
    assert history.messages == []


class State(TypedDict):
    seen: Annotated[list[str], add]


@pytest.mark.parametrize("target", ["process", "node", "cluster"], indirect=True)  # a plain client gets CROSSSLOT
def test_langgraph_resumes_threads_and_recalls_memories(target: Target) -> None:
    saver = RedisSaver(redis_client=target.client())
    saver.setup()
    builder = StateGraph(State).add_node("echo", lambda state: {"seen": ["echo"]}).add_edge(START, "echo")
    graph, thread = builder.compile(checkpointer=saver), {"configurable": {"thread_id": "thread-1"}}
    graph.invoke({"seen": ["a"]}, thread)
    assert graph.invoke({"seen": ["b"]}, thread) == {"seen": ["a", "echo", "b", "echo"]}
    assert len(list(graph.get_state_history(thread))) == 6
    saver.delete_thread("thread-1")
    assert list(saver.list(thread)) == []

    store = RedisStore(target.client(), index={"dims": DIMENSION, "embed": HashedWords(), "fields": ["text"]})
    store.setup()
    for number, text in enumerate(TEXTS):
        store.put(("users", "ada"), str(number), {"text": text})
    assert store.get(("users", "ada"), "1").value == {"text": TEXTS[1]}
    assert store.search(("users",), query="garden hose", limit=1)[0].key == "2"
