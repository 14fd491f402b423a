// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

library Numbers {
    function one() public pure returns (uint256) { return 1; }
}

contract Linked {
    uint256 public count = Numbers.one();
}
