"""Flow control: how a peer's link is shared out among the things that other peers ask of it."""
