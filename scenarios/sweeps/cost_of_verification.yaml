# yaml-language-server: $schema=../sweep.schema.json
name: cost_of_verification
description: >-
  Where verification is cheap: verified with each exchange, and btard, against plain all-reduce over sixty rounds,
  by bandwidth, number of peers and compression.
base: ../cross_silo.yaml
# Durations hardly depend on chance, except those of disputes.
seeds: 1

set:
  network.host: ideal  # links alone, so that a cell can be calculated by hand
  protocol.steps: 60
  output.target_accuracy: 0.9
  network.fidelity: kernel

variants:
  training:
    verified: {}
    partitioned: {protocol.exchange: partitioned}
    btard: {protocol.name: btard}
  # The twin compresses too. There is no error feedback, as btard has none.
  updates:
    whole: {}
    top-k:
      learning.compression: {name: top_k, params: {keep: 8, chunk: 64, bits: 4}, error_feedback: 0}
  # Each job is to tolerate about 30 % Byzantine peers.
  peers:
    13 with 4 attackers: {adversaries: [{name: sign_flip, count: 4, start_step: 2, params: {scale: 5}}]}
    # It withholds its partition, or its update, from one peer in every round.
    13 with 1 saboteur: {adversaries: [{name: withhold_part, count: 1, start_step: 2}]}
    "13": {}
    "32": {peers.count: 32, contracts.assumed_byzantine: 9}
    "64": {peers.count: 64, contracts.assumed_byzantine: 19}
  links:
    20 Mbit/s: {network.uplink_mbps: 20, network.downlink_mbps: 20}
    100 Mbit/s: {network.uplink_mbps: 100, network.downlink_mbps: 100}
    1 Gbit/s: {}
