"""Counts the records of each key in "words", and writes every new count to "counts". Arguments are key=value settings."""

import sys

from quixstreams import Application


def count(_value, state):
    total = state.get("count", 0) + 1
    state.set("count", total)
    return total


settings = dict(arg.split("=", 1) for arg in sys.argv[1:])
settings["commit_interval"] = float(settings["commit_interval"])
producer = {key.removeprefix("producer."): settings.pop(key) for key in list(settings) if key.startswith("producer.")}
app = Application(consumer_group="counter", producer_extra_config=producer, **settings)
app.dataframe(app.topic("words")).apply(count, stateful=True).to_topic(app.topic("counts"))
app.run()
