// SPDX-License-Identifier: Apache-2.0
/* The twin of contracts_model/committee.py. To compile it, run in this folder:

echo '{"language": "Solidity", "sources": {"Committee.sol": {"urls": ["Committee.sol"]}},
  "settings": {"optimizer": {"enabled": true}, "evmVersion": "prague",
  "outputSelection": {"*": {"*": ["abi", "metadata", "evm.bytecode.object"]}}}}' |
  npx --yes solc@0.8.30 --standard-json --base-path . | grep '^{' > Committee.json

*/
pragma solidity ^0.8.30;

/// Takes medians of scores, pays, slashes, and elects. Sets of peers are bit masks.
/// In phase 0 all join, in phase 2s + 1 the trainers of step s post, and in phase 2s + 2 the committee scores.
contract Committee {
    uint8 constant PASS = 64; // the least median that is not fined; a score of 0 is an abstention
    uint256 constant STRIKES = 3;

    bytes32 immutable run;
    uint256 immutable n_peers;
    uint256 immutable steps;
    uint256 immutable validators;
    uint256 immutable deposit_wei;
    uint256 immutable reward_wei;
    uint256 immutable reveal_s;

    mapping(address => uint256) public numbers; // peer + 1
    mapping(uint256 peer => uint256) public stakes;
    mapping(uint256 peer => uint256) public earned;
    mapping(uint256 peer => uint256) public strikes;
    mapping(uint256 step => mapping(uint256 member => bytes)) public scores;
    uint256 public phase;
    uint256 public deadline_s;
    uint256 public due; // who has yet to act in this phase
    uint256 public active;
    uint256 public seated;
    uint256 public posted;
    bool public has_ended;

    event Opened(uint256 step, uint256 seated, uint256 trainers);
    event Posted(uint256 step, uint256 peer, bytes32 digest);
    event Locked(uint256 step);
    event Settled(uint256 step, bytes medians);
    event Slashed(uint256 step, uint256 peer, uint256 amount_wei, bool absent, bool banned);

    /// The value is the reward pool.
    constructor(
        bytes32 run_,
        address[] memory members,
        uint256 steps_,
        uint256 validators_,
        uint256 deposit_wei_,
        uint256 reward_wei_,
        uint256 reveal_s_
    ) payable {
        require(members.length <= 256, "too many peers");
        run = run_;
        n_peers = members.length;
        steps = steps_;
        validators = validators_;
        deposit_wei = deposit_wei_;
        reward_wei = reward_wei_;
        reveal_s = reveal_s_;
        for (uint256 peer; peer < members.length; ++peer) numbers[members[peer]] = peer + 1;
        due = type(uint256).max >> (256 - members.length);
        deadline_s = block.timestamp + reveal_s_;
    }

    /// Pay the stake.
    function join() external payable {
        require(msg.value == deposit_wei, "wrong stake");
        uint256 peer = _act(0);
        stakes[peer] = msg.value;
        active |= 1 << peer;
        if (due == 0) _advance();
    }

    /// Name the own update by its hash in the store.
    function post(uint256 step, bytes32 digest) external {
        emit Posted(step, _act(2 * step + 1), digest);
        if (due == 0) _advance();
    }

    /// Give a score for each peer, as a member of the committee.
    function score(uint256 step, bytes calldata given) external {
        require(given.length == n_peers, "one score for each peer");
        scores[step][_act(2 * step + 2)] = given;
        if (due == 0) _advance();
    }

    /// End a phase if its deadline has passed; who is still due is fined.
    function close(uint256 which) external {
        if (which == phase && block.timestamp >= deadline_s && !has_ended) _advance();
    }

    /// Take the rest of the own stake and the rewards, after the end.
    function withdraw() external {
        require(has_ended, "not ended");
        uint256 peer = _sender();
        uint256 amount = stakes[peer] + earned[peer];
        stakes[peer] = 0;
        earned[peer] = 0;
        (bool paid,) = msg.sender.call{value: amount}("");
        require(paid, "insufficient balance");
    }

    function _sender() private view returns (uint256) {
        uint256 number = numbers[msg.sender];
        require(number != 0, "no member");
        return number - 1;
    }

    /// Return the sender, who must be due in this phase, and now is no more.
    function _act(uint256 which) private returns (uint256 peer) {
        peer = _sender();
        require(which == phase && _has(due, peer), "not due");
        due ^= 1 << peer;
    }

    function _advance() private {
        uint256 ended = phase++;
        uint256 absent = due;
        deadline_s = block.timestamp + reveal_s;
        if (ended == 0) {
            bytes memory lots = new bytes(n_peers);
            for (uint256 peer; peer < n_peers; ++peer) lots[peer] = sha256(abi.encodePacked(run, uint8(peer)))[0];
            _open(0, lots);
            return;
        }
        uint256 step = (ended - 1) / 2;
        uint256[] memory late = _peersIn(absent);
        for (uint256 i; i < late.length; ++i) _fine(step, late[i], true);
        if (ended % 2 == 1) {
            posted = active & ~seated & ~absent;
            due = seated;
            emit Locked(step);
        } else {
            _settle(step, _peersIn(seated & ~absent));
        }
    }

    /// Pay the voters and the trainers that pass, fine the others, and rank all for the next committee.
    function _settle(uint256 step, uint256[] memory voters) private {
        bytes[] memory votes = new bytes[](voters.length);
        for (uint256 i; i < voters.length; ++i) votes[i] = scores[step][voters[i]];
        bytes memory medians = new bytes(n_peers);
        uint256[] memory trainers = _peersIn(posted);
        for (uint256 i; i < trainers.length; ++i) {
            uint256 peer = trainers[i];
            uint8 median = _median(votes, peer);
            medians[peer] = bytes1(median);
            if (median >= PASS) earned[peer] += reward_wei;
            else if (median != 0) _fine(step, peer, false);
        }
        emit Settled(step, medians);
        for (uint256 i; i < voters.length; ++i) {
            earned[voters[i]] += reward_wei;
            medians[voters[i]] = bytes1(PASS - 1); // it keeps its seat only if too few trainers pass
        }
        _open(step + 1, medians);
    }

    /// Return the median of a peer's scores, by insertion sort; 0 if all have abstained.
    function _median(bytes[] memory votes, uint256 peer) private pure returns (uint8) {
        uint256[] memory sorted = new uint256[](votes.length);
        uint256 count;
        for (uint256 i; i < votes.length; ++i) {
            uint256 given = uint8(votes[i][peer]);
            if (given == 0) continue;
            uint256 place = count++;
            for (; place > 0 && sorted[place - 1] > given; --place) sorted[place] = sorted[place - 1];
            sorted[place] = given;
        }
        return count == 0 ? 0 : uint8((sorted[count / 2] + sorted[(count - 1) / 2]) / 2);
    }

    function _fine(uint256 step, uint256 peer, bool absent) private {
        uint256 left = STRIKES - strikes[peer];
        uint256 amount = stakes[peer] / left;
        strikes[peer] += 1;
        stakes[peer] -= amount;
        if (left == 1) active ^= 1 << peer;
        emit Slashed(step, peer, amount, absent, left == 1);
    }

    /// Seat the best, but at most half of the active peers; without a committee the job has ended.
    function _open(uint256 step, bytes memory ranks) private {
        uint256 seats = step < steps ? _count(active) / 2 : 0;
        if (seats > validators) seats = validators;
        uint256 chosen;
        for (uint256 seat; seat < seats; ++seat) chosen |= 1 << _best(active & ~chosen, ranks, step);
        uint256 trainers = chosen == 0 ? 0 : active & ~chosen;
        seated = chosen;
        due = trainers;
        if (chosen == 0) has_ended = true;
        emit Opened(step, chosen, trainers);
    }

    /// Return the candidate with the highest rank; ties go by turns.
    function _best(uint256 candidates, bytes memory ranks, uint256 step) private view returns (uint256 best) {
        while (!_has(candidates, best)) ++best;
        for (uint256 peer = best + 1; peer < n_peers; ++peer) {
            if (!_has(candidates, peer) || ranks[peer] < ranks[best]) continue;
            if (ranks[peer] > ranks[best] || addmod(peer, step, n_peers) < addmod(best, step, n_peers)) best = peer;
        }
    }

    function _peersIn(uint256 mask) private pure returns (uint256[] memory peers) {
        peers = new uint256[](_count(mask));
        uint256 found;
        for (uint256 peer; found < peers.length; ++peer) {
            if (_has(mask, peer)) peers[found++] = peer;
        }
    }

    function _count(uint256 mask) private pure returns (uint256 count) {
        for (; mask != 0; mask &= mask - 1) ++count;
    }

    function _has(uint256 mask, uint256 peer) private pure returns (bool) {
        return (mask >> peer) & 1 == 1;
    }
}
