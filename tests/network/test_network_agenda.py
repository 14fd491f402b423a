"""The indexed heap of flows agrees with sorting."""

from random import Random

from simdfl.network.bulk.agenda import Entry, earliest_ns, schedule, unschedule
from simdfl.network.clock import NEVER_NS


def test_the_indexed_heap_yields_the_earliest_item_and_breaks_ties_by_lowest_rank():
    random = Random(0)
    agenda = [Entry() for _ in range(31)]
    expected = {}
    for _ in range(3000):
        item = random.choice([agenda[1].item, *random.choices(range(30), k=2)])
        if random.random() < 0.3:
            unschedule(agenda, item)
            expected.pop(item, None)
        else:
            expected[item] = random.randrange(6), -item
            schedule(agenda, item, *expected[item])
        assert earliest_ns(agenda) == min(expected.values(), default=[NEVER_NS])[0]
        assert not expected or agenda[1].item == min(expected, key=expected.get)
