"""Graphviz's DOT language, as far as it describes nodes, links and their attributes.

networkx reads DOT through pydot, which takes milliseconds for each link and drops what stands in subgraphs.
"""

import re
from itertools import pairwise, product

import networkx as nx

from topologies.errors import TopologyError
from topologies.sizes import check_links

TOKEN = re.compile(
    r"""(?:\s+|/\*.*?\*/|(?://|\#)[^\n]*)*+
    (?:(?P<mark>--|->|[{}\[\];,=:+])
    |"(?P<quoted>(?:[^"\\]|\\.)*+)"
    |(?P<word>-?(?:[\w.]|[^\x00-\x7f])+|<(?:[^<>]|<[^<>]*>)*+>)
    |(?P<end>\Z))""",
    re.DOTALL | re.VERBOSE,
)
KEYWORDS = {"strict", "graph", "digraph", "subgraph", "node", "edge"}
NAME, END = "a name", "the end of the file"
Attributes = dict[str, str]


def read_dot(text: str, name: str) -> nx.MultiDiGraph:
    """Return the links of a DOT file as Graphviz draws them; ``is_directed`` tells whether it has arrows.

    >>> list(read_dot("graph { a -- {b c} [ms=5] }", "x.dot").edges(data=True))
    [('a', 'b', {'ms': '5'}), ('a', 'c', {'ms': '5'})]

    Raises
    ------
    TopologyError
        With the line of the first thing that is no DOT.
    """
    return _Parser(text, name).read()


class _Parser:
    """Recursive descent with one token of lookahead: `kind` is a mark, a keyword, ``NAME`` or ``END``."""

    def __init__(self, text: str, name: str) -> None:
        self._text, self._name, self._place = text, name, 0
        self._graph: nx.MultiDiGraph = nx.MultiDiGraph()
        self._kind = self._value = ""
        self._links: dict[object, tuple[str, str, Attributes]] = {}
        self._node_defaults: Attributes = {}
        self._advance()
        self._is_strict = self._skip("strict")
        self._is_digraph = self._kind == "digraph"

    def read(self) -> nx.MultiDiGraph:
        self._take("digraph" if self._is_digraph else "graph")
        self._skip(NAME)
        self._block({})
        self._skip(";")
        self._take(END)
        links = self._links.values()
        arrows = [own.get("dir") or ("forward" if self._is_digraph else "none") for _, _, own in links]
        is_directed = self._graph.graph["is_directed"] = self._is_digraph or bool({"forward", "back"} & {*arrows})
        for (a, b, own), arrow in zip(links, arrows):
            self._graph.add_edges_from([(b, a, own) if arrow == "back" else (a, b, own)])
            if is_directed and arrow in ("both", "none") and a != b:
                self._graph.add_edges_from([(b, a, own)])
        return self._graph

    def _link(self, a: str, b: str, defaults: Attributes, attributes: Attributes) -> None:
        """Note a link; in a strict graph, one that stands again changes the attributes of the first."""
        key = len(self._links) if not self._is_strict else (a, b) if self._is_digraph else frozenset((a, b))
        self._links.setdefault(key, (a, b, dict(defaults)))[2].update(attributes)

    def _advance(self) -> None:
        token = TOKEN.match(self._text, self._place)
        if token is None:
            raise self._mistake("a name or a mark follows that DOT does not have, or a quote does not end")
        self._place, word = token.end(), token["word"]
        if token["mark"] or token["end"] is not None:
            self._kind = self._value = token["mark"] or END
        elif word is not None:
            self._kind, self._value = word.lower() if word.lower() in KEYWORDS else NAME, word
        else:
            self._kind, self._value = NAME, token["quoted"].replace('\\"', '"').replace("\\\n", "")

    def _mistake(self, what: str) -> TopologyError:
        line = self._text.count("\n", 0, self._place) + 1
        return TopologyError(f"{self._name}:{line}: cannot be read as DOT, since {what}; correct it")

    def _skip(self, *kinds: str) -> bool:
        is_there = self._kind in kinds
        if is_there:
            self._advance()
        return is_there

    def _take(self, kind: str) -> str:
        value = self._value
        if not self._skip(kind):
            raise self._mistake(f"{value[:30]!r} stands where {kind if ' ' in kind else repr(kind)} must")
        return value + self._take(NAME) if kind == NAME and self._skip("+") else value

    def _block(self, defaults: Attributes) -> list[str]:
        """Read statements in braces, with the default attributes of links; return their nodes."""
        self._take("{")
        nodes, defaults, outer = [], dict(defaults), self._node_defaults
        while not self._skip("}"):
            if self._skip("edge"):
                defaults |= self._attributes()
            elif self._skip("node"):
                self._node_defaults = self._node_defaults | self._attributes()
                self._node_defaults.pop("label", None)  # one for all names none
            elif self._skip("graph"):
                self._attributes()
            elif not self._skip(";"):
                nodes += self._statement(defaults)
        self._node_defaults = outer
        return list(dict.fromkeys(nodes))

    def _statement(self, defaults: Attributes) -> list[str]:
        ends = [self._end(defaults)]
        if self._skip("="):  # an attribute of the graph
            self._take(NAME)
            return []
        while self._skip("--", "->"):
            ends.append(self._end(defaults))
        attributes, nodes = self._attributes(), [node for end in ends for node in end]
        self._graph.add_nodes_from([(node, self._node_defaults) for node in nodes if node not in self._graph])
        self._graph.add_nodes_from((node, attributes if len(ends) == 1 else {}) for node in nodes)
        for tails, heads in pairwise(ends):
            check_links(len(self._links) + len(tails) * len(heads), self._name)
            for a, b in product(tails, heads):
                self._link(a, b, defaults, attributes)
        return nodes

    def _end(self, defaults: Attributes) -> list[str]:
        """Read a subgraph, or nodes between commas; their ports are ignored."""
        if self._skip("subgraph"):
            self._skip(NAME)
        if self._kind == "{":
            return self._block(defaults)
        nodes: list[str] = []
        while not nodes or self._skip(","):
            nodes.append(self._take(NAME))
            while self._skip(":"):
                self._take(NAME)
        return nodes

    def _attributes(self) -> Attributes:
        attributes = {}
        while self._skip("["):
            while not self._skip("]"):
                key = self._take(NAME)
                attributes[key] = self._take(NAME) if self._skip("=") else "true"
                self._skip(",", ";")
        return attributes
