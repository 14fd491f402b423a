"""Each event that moves money is booked in its own column of the right peer's account."""

from types import SimpleNamespace

import pytest

from contracts_model import Event
from contracts_model.accounts import Accounts, PeerAccount


def books_after(name, fields, sender=b"second"):
    """Return two accounts after one event; the second peer has staked 1,000 wei."""
    books = Accounts(SimpleNamespace(members=(b"first", b"second"), reporter_percent=25))
    books.record(b"second", 1000, 0, 0, [Event("registry", "Registered", {"peer": 1})])
    books.record(sender, 0, 7, 3, [Event("any", name, fields)])
    return books.peers


@pytest.mark.parametrize(
    ("name", "fields", "booked", "gain_wei"),
    [
        ("Funded", {"amount": 50}, {"funded_wei": 50}, -50),
        ("Refunded", {"amount": 6}, {"refund_wei": 6}, 6),
        ("Contributed", {"peer": 1, "amount": 40}, {"contribution_wei": 40}, 40),
        ("Withdrawn", {"peer": 1, "amount": 2030}, {"deposit_out_wei": 1000, "reward_wei": 1030}, 1030),
        (
            "Withdrawn",
            {"peer": 1, "amount": 300},
            {"deposit_out_wei": 300, "slashed_wei": 700, "forfeited_wei": 700},
            -700,
        ),
        ("Fined", {"peer": 1, "amount": 125}, {"slashed_wei": 125, "forfeited_wei": 125}, -125),
        ("Anchored", {"bans": bytes([0b10])}, {"slashed_wei": 1000, "forfeited_wei": 1000}, -1000),
        ("Voted", {}, {}, 0),
    ],
)
def test_an_event_changes_only_its_own_columns_and_the_profit_by_its_amount(name, fields, booked, gain_wei):
    bystander, peer = books_after(name, fields)
    assert bystander == PeerAccount()
    assert peer == PeerAccount(deposit_in_wei=1000, gas_fee_wei=7, data_fee_wei=3, **booked)
    assert peer.net_wei == gain_wei - 7 - 3


def test_a_ban_gives_the_reporter_its_share_rounded_down_and_the_pool_the_rest():
    reporter, banned = books_after("Banned", {"peer": 1, "slashed": 999, "reporter": 0}, sender=b"owner")
    assert (reporter.reporter_wei, reporter.net_wei) == (249, 249)
    assert (banned.forfeited_wei, banned.net_wei) == (750, -999)
