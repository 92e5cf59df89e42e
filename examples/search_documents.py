"""Search over documents in this process: by words, by nearest vector, and grouped.

python examples/search_documents.py
"""

from array import array
from zlib import crc32

from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest
from redis.commands.search.field import TagField, TextField, VectorField
from redis.commands.search.query import Query

import shardkv

DIMENSION = 256
DOCUMENTS = [
    ("cooking", "Baking sourdough bread at home"),
    ("cooking", "Ten quick soups for winter"),
    ("travel", "Crossing the Alps by bicycle"),
    ("travel", "Night trains across Europe"),
    ("garden", "Growing tomatoes on a balcony"),
]


def embed(text: str) -> bytes:
    """A stand-in for an embedding model: counts the text's trigrams in buckets chosen by a hash."""
    vector = array("f", [0.0] * DIMENSION)
    for at in range(len(text) - 2):
        vector[crc32(text[at : at + 3].lower().encode()) % DIMENSION] += 1
    return vector.tobytes()


def main() -> None:
    """Create an index, add hashes, and query it in three ways."""
    client = shardkv.client(decode_responses=True, protocol=2)
    index = client.ft("articles")
    vectors = VectorField("embedding", "HNSW", {"TYPE": "FLOAT32", "DIM": DIMENSION, "DISTANCE_METRIC": "COSINE"})
    index.create_index([TextField("title"), TagField("topic", sortable=True), vectors])
    for number, (topic, title) in enumerate(DOCUMENTS):
        client.hset(f"article:{number}", mapping={"title": title, "topic": topic, "embedding": embed(title)})

    print("by words:", index.search(Query("baked breads").return_field("title")).docs[0].title)

    nearest = Query("@topic:{travel}=>[KNN 1 @embedding $vector]").return_field("title").dialect(2)
    print("nearest:", index.search(nearest, {"vector": embed("european night train")}).docs[0].title)

    by_topic = AggregateRequest("*").group_by("@topic", reducers.count().alias("articles")).sort_by("@topic")
    for _, topic, _, count in index.aggregate(by_topic).rows:
        print(f"{topic}: {count}")


if __name__ == "__main__":
    main()
