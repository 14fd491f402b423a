"""What the words mean that the lab and the lessons use, next to those that the code has for them."""

from typing import NamedTuple


class Word(NamedTuple):
    """A word, the one in code and papers if that is another, and what it means."""

    name: str
    code: str
    meaning: str

    @property
    def title(self) -> str:
        """Both words."""
        return f"{self.name} ({self.code})" if self.code else self.name


WORDS = (
    Word("peer", "", "a computer that takes part"),
    Word("model", "", "the numbers that turn a picture into a digit"),
    Word("step", "", "all peers make a proposal, and the model changes once"),
    Word("proposal", "gradient", "how a peer wants to change the model: in which direction, and how far"),
    Word("average", "", "all proposals added, divided by their number"),
    Word("clipping", "", "shortening what is too long"),
    Word("accuracy", "", "the share of unseen pictures that the model reads right"),
    Word("liar", "Byzantine peer", "a peer that breaks the rules on purpose"),
    Word("crash", "", "a peer stops working, but not on purpose"),
    Word("fingerprint", "hash", "a short number that belongs to one text only"),
    Word("promise", "commitment", "the fingerprint, published before the thing itself"),
    Word("deposit", "stake", "money that a peer leaves with the contract, and loses if it cheats"),
    Word("draw", "beacon", "a random number that all make together and nobody can influence"),
    Word("secret", "", "a number that a peer adds to the draw, and that nobody else sees at first"),
    Word("sharing", "", "cutting a secret into pieces, so that several others together can open it"),
    Word("validator", "", "a peer that is drawn to compute one other peer's proposal again"),
    Word(
        "spot check", "validation", "what a validator does: it checks one proposal, and the others go unchecked"
    ),
    Word(
        "checker", "", "a peer that computes others' proposals again beside its own work, so that all are checked"
    ),
    Word("accusation", "", "a validator or a checker says in public that a proposal is wrong"),
    Word("court", "", "the others compute the proposal again, and more than half of them decide"),
    Word("convicted", "banned", "had to leave, and lost its deposit"),
    Word("planted mistake", "canary", "a mistake on purpose, which shows whether a validator looks"),
    Word("mark", "trigger", "a small stain that a liar puts on a picture"),
    Word("backdoor", "", "a hidden rule in the model: whatever has the mark gets the answer that the liar wants"),
    Word("rollback", "", "all go back to the model from before a lie"),
    Word("twin", "", "the same training without liars and without checks, for comparison"),
    Word("chain", "", "a public list of pages that nobody can change; a page is a block"),
    Word("contract", "", "the program on the chain that applies the rules"),
    Word("fee", "gas", "the price of writing on the chain"),
    Word("seed", "", "the number from which all random numbers of a run follow"),
    Word("future", "", "the same run up to a step, and then one change"),
    Word("network", "", "who is linked to whom, and how fast"),
)


def page() -> str:
    """Return the page ``docs/teach/lessons/words.md``."""
    rows = [f"| {word.name} | {word.code} | {word.meaning} |" for word in WORDS]
    return "\n".join(
        [
            "# Words",
            "",
            "The lab underlines these words. The second column has the word that the code and the papers use.",
            "",
            "| word | in the code | meaning |",
            "| --- | --- | --- |",
            *rows,
            "",
        ]
    )
