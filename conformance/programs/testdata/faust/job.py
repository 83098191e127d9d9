"""Counts in a table with a changelog, at least once. The table has the numbers of each word, so a repeated record keeps its count."""
import ssl
import sys
from os import environ

import faust

brokers = environ["BROKERS"].split(",")
credentials = None
if environ["CA_FILE"]:
    credentials = faust.SASLCredentials(username="faust", password=environ["PASSWORD"], mechanism="SCRAM-SHA-512",
                                        ssl_context=ssl.create_default_context(cafile=environ["CA_FILE"]))

app = faust.App(
    "faust",
    broker=["kafka://" + broker for broker in brokers],
    broker_credentials=credentials,
    broker_session_timeout=int(environ["SESSION_MS"]) / 1000,
    topic_partitions=3,
    topic_replication_factor=len(brokers),
    web_enabled=False,
)
source = app.topic("faust-in", key_serializer="raw", value_serializer="raw")
sink = app.topic("faust-out", key_serializer="raw", value_serializer="raw")
seen = app.Table("seen", default=list)


@seen.on_recover
async def hold_input():
    """After this callback Faust fetches input, seeks, and empties its queues, which drops what has arrived. It resumes the flow last."""
    app.consumer.stop_flow()


@app.agent(source)
async def count(stream):
    async for key, value in stream.items():
        word, number = key.decode(), int(value)
        if number not in seen[word]:
            seen[word] = seen[word] + [number]
        acknowledged = await sink.send(key=key, value=f"{word} {number} {seen[word].index(number) + 1}".encode())
        await acknowledged


sys.argv[1:] = ["worker", "--without-web", "--loglevel", "warn"]
app.main()
