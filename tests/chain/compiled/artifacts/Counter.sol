// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.28;

interface Counting {
    function count() external view returns (uint256);
}

contract Counter is Counting {
    uint256 public count;

    constructor(uint256 start) {
        count = start + 1;
    }
}
