"""The buffer for messages that precede their block."""

from __future__ import annotations

from functools import partial

from simdfl.peers.early import EarlyMessages


def test_early_messages_are_delivered_once_with_their_block_and_in_order_of_arrival() -> None:
    early, taken = EarlyMessages(), []
    for name, block in (("a", 3), ("b", 0), ("c", 5), ("d", 2)):
        early.offer(1, block, 10, partial(taken.append, name))
    seen = [taken.copy()]
    for head in (1, 3, 3, 9):
        early.advance(head)
        seen.append(taken.copy())
    assert ["".join(each) for each in seen] == ["b", "b", "bad", "bad", "badc"]
    assert (len(early), early.delayed, early.dropped) == (0, 3, 0)


def test_a_sender_of_messages_for_a_far_future_block_fills_only_its_own_share_of_the_buffer() -> None:
    early, taken = EarlyMessages(most_messages=3, most_bytes=100), []
    for _ in range(1000):
        early.offer(1, 1 << 60, 1, partial(taken.append, "many"))
        early.offer(2, 1 << 60, 60, partial(taken.append, "large"))
    early.offer(3, 1, 1000, partial(taken.append, "honest"))
    assert (len(early), early.dropped) == (3 + 1 + 1, 997 + 999)
    early.advance(1)
    assert taken == ["honest"]


def test_a_senders_quota_of_early_messages_is_freed_when_their_block_arrives() -> None:
    early, taken = EarlyMessages(most_messages=2, most_bytes=100), []
    for block in range(1, 6):
        for _ in range(2):
            early.offer(1, block, 50, partial(taken.append, block))
        early.advance(block)
    assert (len(taken), early.dropped) == (10, 0)
