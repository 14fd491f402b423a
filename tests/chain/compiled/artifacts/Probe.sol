// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

/// The callee of Probe.
contract Bank {
    error TooMuch(uint256 wanted, address who);
    event Deposited(address indexed from, uint256 amount);

    mapping(address => uint256) public held;

    function deposit() external payable {
        held[msg.sender] += msg.value;
        emit Deposited(msg.sender, msg.value);
        if (msg.value > 1 ether) revert TooMuch(msg.value, tx.origin);
    }

    function spin() external pure {
        while (true) {}
    }
}

contract Mayfly {
    event Born(uint256 indexed value);

    constructor(address payable heir) payable {
        emit Born(msg.value);
        selfdestruct(heir == address(0) ? payable(address(this)) : heir);
    }
}

/// Uses the features of the ABI and of the EVM that a user's contract may use.
contract Probe {
    struct Entry {
        address who;
        int16 score;
        string[] tags;
    }

    event Posted(uint256 indexed step, address indexed who, uint256 number, uint256 time, uint256 fee, bytes32 parent);
    event Mixed(string indexed label, int8, int8 indexed sign, Entry entry);
    event Hidden(uint256 value) anonymous;
    event Picked(string overload);

    Bank public immutable bank;
    uint256 public immutable reward;
    uint256 public posts;
    mapping(uint256 => uint256) public cells;
    uint256 transient scratch;

    constructor(Bank bank_, uint256 reward_) payable {
        require(reward_ != 13, "unlucky");
        bank = bank_;
        reward = reward_;
        emit Picked("constructor");
    }

    receive() external payable {}

    function post(uint256 step) external payable {
        posts += 1;
        bank.deposit{value: msg.value - reward}();
        payable(msg.sender).transfer(reward);
        emit Posted(step, msg.sender, block.number, block.timestamp, block.basefee, blockhash(block.number - 1));
    }

    function attempt() external payable {
        try bank.deposit{value: msg.value}() {} catch {}
        cells[0] = bank.held(address(this));
    }

    function pay(address payable to) external payable {
        to.transfer(msg.value);
    }

    function fill(uint256 count, uint256 value, bytes calldata) external {
        for (uint256 i; i < count; i++) cells[i] = value;
    }

    function flicker(uint256 cell, uint256 first, uint256 second) external {
        cells[cell] = first;
        scratch += 1;
        posts += this.depth(scratch);
        cells[cell] = second;
    }

    function spawn(address payable heir) external payable {
        new Mayfly{value: msg.value, salt: 0}(heir);
    }

    function branch() external payable {
        new Bank().deposit{value: msg.value}();
    }

    function digest(bytes calldata content, address account) external {
        cells[1] = uint256(sha256(content) ^ account.codehash) ^ block.chainid;
    }

    function depth(uint256 levels) external view returns (uint256) {
        return levels == 0 ? 0 : 1 + this.depth(levels - 1);
    }

    function show(Entry calldata entry) external {
        emit Mixed("label", -3, -1, entry);
        emit Hidden(7);
    }

    function echo(Entry[] calldata entries, uint8[2][] calldata pairs, bytes4 tag, bool flag)
        external pure returns (Entry[] memory, uint8[2][] memory, bytes4, bool)
    {
        return (entries, pairs, tag, flag);
    }

    function status() external view returns (uint256, uint256, address, uint256) {
        return (block.number, address(this).balance, msg.sender, block.gaslimit);
    }

    function hashOf(uint256 number) external view returns (bytes32) {
        return blockhash(number);
    }

    function pick(uint8) external { emit Picked("uint8"); }
    function pick(uint256) external { emit Picked("uint256"); }
    function pick(string calldata) external { emit Picked("string"); }

    function fail(uint256 how) external view returns (uint256) {
        require(how != 0, "told you");
        require(how != 1);
        require(how != 2, "");
        if (how == 3) return how - 4;
        if (how == 4) return 1 / (how - 4);
        if (how == 5) bank.spin();
        assembly { invalid() }
    }
}
