"""Calls the librdkafka of a wheel of confluent-kafka, whose own module needs a Python of its time."""
import os
import pathlib
import sys
from ctypes import CDLL, Structure, c_int, c_int64, c_size_t, c_void_p, create_string_buffer, string_at

address, topic, codecs, count, total, *protocol = sys.argv[1:]
path = next(pathlib.Path(os.environ["PYTHONPATH"]).rglob("librdkafka*.so*"))
if os.environ.get("LD_LIBRARY_PATH") != str(path.parent):  # its dependencies are beside it
    os.execve(sys.executable, sys.orig_argv, {**os.environ, "LD_LIBRARY_PATH": str(path.parent)})
library = CDLL(str(path))
PRODUCER, CONSUMER, COPY = 0, 1, 2


class Message(Structure):
    _fields_ = [("error", c_int), ("topic", c_void_p), ("partition", c_int), ("value", c_void_p), ("value_size", c_size_t),
                ("key", c_void_p), ("key_size", c_size_t), ("offset", c_int64)]


def call(name, *arguments):
    code = getattr(library, "rd_kafka_" + name)(*arguments)
    assert code == 0, f"{name}{arguments}: {code}"


def make(name, *arguments):
    function = getattr(library, "rd_kafka_" + name)
    function.restype = c_void_p
    pointer = function(*arguments)
    assert pointer, name
    return c_void_p(pointer)


def client(kind, settings):
    settings["bootstrap.servers"] = address
    if protocol:
        settings.update({"api.version.request": "false", "broker.version.fallback": protocol[0]})
    conf, error = make("conf_new"), create_string_buffer(512)
    for key, value in settings.items():
        call("conf_set", conf, key.encode(), value.encode(), error, c_size_t(512))
    return make("new", kind, conf, error, c_size_t(512))


for codec in codecs.split(","):
    producer = client(PRODUCER, {"compression.codec": codec, "linger.ms": "50"})
    handle = make("topic_new", producer, topic.encode(), None)
    for i in range(int(count)):
        key = f"{codec}-{i}".encode()
        call("produce", handle, 0, COPY, key * 20, c_size_t(len(key) * 20), key, c_size_t(len(key)), None)
    call("flush", producer, 60000)

consumer = client(CONSUMER, {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": "false",
                             "enable.partition.eof": "false", "check.crcs": "true"})
topics = make("topic_partition_list_new", 1)
make("topic_partition_list_add", topics, topic.encode(), -1)
call("subscribe", consumer, topics)
for _ in range(int(total)):
    m = Message.from_address(make("consumer_poll", consumer, 60000).value)
    assert m.error == 0, string_at(m.value, m.value_size)
    print(m.offset, string_at(m.key, m.key_size).decode(), string_at(m.value, m.value_size).decode())
call("commit", consumer, None, 0)
call("consumer_close", consumer)
