# yaml-language-server: $schema=../sweep.schema.json
name: cost_of_assurance
description: >-
  What it costs to be sure: the time of a step and the speed-up over one device, with sampling alone, with one to three
  checkers for each gradient, and with all that the job needs. The jobs are variations of open_training.
base: ../open_training.yaml
# Without attackers, durations hardly depend on chance.
seeds: 1

set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 12
  protocol.rollback_steps: 0  # rollbacks cost nothing until somebody is banned
  adversaries: []
  output.target_accuracy: null

variants:
  assurance:
    sampling alone: {protocol.checks: 0, protocol.validators: 2}
    1 checker: {protocol.checks: 1}
    2 checkers: {protocol.checks: 2}
    3 checkers: {protocol.checks: 3}
    all: {protocol.checks: all}
  job:
    mostly computes: {learning.nominal_flops: 7.5e+12}
    open_training: {}
    mostly sends: {network.uplink_mbps: 20, network.downlink_mbps: 20}
    tiny: {learning.nominal_parameters: null, learning.nominal_flops: null, protocol.exchange: whole}
    # Each of these changes one condition of open_training.
    portable arithmetic: {protocol.arithmetic.name: portable}
    portable, 5 times as slow: {protocol.arithmetic.name: portable, peers.portable_factor: 5}
    40 peers: {peers.count: 40, contracts.assumed_byzantine: 12}
    one link of 10 Mbit/s: {peers.table: {peer: [0], uplink_mbps: [10], downlink_mbps: [10]}}
    one device 100 times slower: {peers.table: {peer: [0], speed: [0.01]}}
    links of 1 Gbit/s: {network.uplink_mbps: 1000, network.downlink_mbps: 1000}
    default hosts: {network.host: live}
    default hosts, links of 1 Gbit/s: {network.host: live, network.uplink_mbps: 1000, network.downlink_mbps: 1000}
    1 % packet loss: {network.loss: 0.01}
    5 % packet loss: {network.loss: 0.05}
    blocks of 12 s: {chain.block_time_s: 12}
    routing over the overlay: {network.routing: overlay}
    updates in 8 bits: {learning.compression: {name: int8, error_feedback: 0}}
    # It withholds its partition from one peer in every step.
    one saboteur: {adversaries: [{name: withhold_part, count: 1}]}
