"""Small Vyper contracts for the tests of compiled contracts, each compiled once when it is first used."""

from functools import cache

import pytest

from simdfl.protocols.node import Compiled

vyper = pytest.importorskip("vyper", reason="needs the Vyper compiler")

JOB = """
event Joined:
    who: indexed(address)

count: public(uint256)
size: public(uint256)
last_s: public(uint256)
cells: public(DynArray[uint256, 900])
funds: public(uint256)
born: public(uint256[4])

@deploy
@payable
def __init__(count: uint256):
    self.count = count
    self.funds = msg.value
    self.born = [block.number, block.timestamp, block.basefee, block.gaslimit]

@external
def join():
    assert block.timestamp >= 3600, "too soon"
    self.count += 1
    self.last_s = block.timestamp
    log Joined(who=msg.sender)

@external
def fill(cells: uint256):
    assert self.count > 0, "nobody has joined"
    for cell: uint256 in range(cells, bound=900):
        self.cells.append(cell + 1)

@external
def clear():
    for cell: uint256 in range(len(self.cells), bound=900):
        self.cells[cell] = 0

@external
@view
def model() -> DynArray[uint256, 900]:
    return self.cells

@external
@view
def clock() -> (uint256, uint256):
    return block.number, block.timestamp

@external
def __default__():
    self.size = len(msg.data)
"""
FACTORY = """
interface Job:
    def join(): nonpayable

jobs: public(DynArray[address, 9])

@external
def start(template: address):
    job: address = create_copy_of(template)
    self.jobs.append(job)
    extcall Job(job).join()

@external
def deploy_zeros(size: uint256):
    # PUSH3 size, PUSH0, RETURN
    code: Bytes[6] = concat(x"62", slice(convert(size, bytes32), 29, 3), x"5ff3")
    self.jobs.append(raw_create(code))
"""
TOKEN = """
event Transfer:
    sender: indexed(address)
    receiver: indexed(address)
    value: uint256

balanceOf: public(HashMap[address, uint256])
decimals: public(constant(uint8)) = 18
symbol: public(constant(String[4])) = "GOLD"

@deploy
def __init__(first: address):
    self.balanceOf[first] = 1
    log Transfer(sender=empty(address), receiver=first, value=1)

@external
def mint(units: uint256):
    self.balanceOf[msg.sender] += units
    log Transfer(sender=empty(address), receiver=msg.sender, value=units)

@external
def transfer(to: address, units: uint256):
    log Transfer(sender=msg.sender, receiver=to, value=units)
    self.balanceOf[msg.sender] -= units
    self.balanceOf[to] += units
"""


@cache
def _compile(source):
    return vyper.compile_code(source, output_formats=["abi", "bytecode"])


def compiled(source, *args, **more):
    made = _compile(source)
    return Compiled(made["abi"], made["bytecode"], *args, **more)


def abi_of(source):
    return Compiled(_compile(source)["abi"], deploy=False)
