# yaml-language-server: $schema=../sweep.schema.json
name: network_conditions
description: >-
  Overhead and robustness of seven ways to train, without attackers and with peers that poison or stall, as latency,
  bandwidth, packet loss, hosts, churn, stragglers, unequal peers, a partition and the topology vary one at a time.
base: ../cross_silo.yaml
seeds: 3

set:
  network.host: ideal  # links alone
one_at_a_time:
  # Of every access link, the server's too; a message crosses two.
  latency:
    +150 ms: {network.access_latency_ms: 150}
    +1 s: {network.access_latency_ms: 1000}
  bandwidth:
    100 Mbit/s: {network.uplink_mbps: 100, network.downlink_mbps: 100}
    20 Mbit/s: {network.uplink_mbps: 20, network.downlink_mbps: 20}
    # Deadlines are chosen for the links at the start.
    drops to 20 Mbit/s: {network.schedule: [{at_s: 300, scale_bandwidth: 0.02}]}
  packet loss:
    0.1 %: {network.loss: 0.001}
    1 %: {network.loss: 0.01}
    5 %: {network.loss: 0.05}
    30 %: {network.loss: 0.3}
  # The base has one connection for each pair, with BBR and a socket buffer of 4 MiB.
  hosts:
    tuned: {network.socket_buffer_mb: 32, network.connections: 8}
    with Cubic: {network.transport: tcp_cubic}
    with Cubic, 0.1 % loss: {network.transport: tcp_cubic, network.loss: 0.001}
  # Six peers go offline in turn, each for this long.
  churn:
    45 s:
      peers.table: {peer: [0, 1, 2, 3, 4, 5], offline: [200-245, 350-395, 500-545, 650-695, 800-845, 950-995]}
    10 min:
      peers.table: {peer: [0, 1, 2, 3, 4, 5], offline: [200-800, 350-950, 500-1100, 650-1250, 800-1400, 950-1550]}
  # Three honest peers slow down in the fourth round.
  stragglers:
    3 × slower: {faults: [{name: straggler, count: 3, start_step: 3, params: {factor: 3}}]}
    12 × slower: {faults: [{name: straggler, count: 3, start_step: 3, params: {factor: 12}}]}
  # Devices are log-normal with a sigma of 0.3, and links are at the quantiles of one with a sigma of 0.5.
  peers:
    unequal:
      peers.speed_spread: 0.3
      peers.table:
        peer: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
        uplink_mbps: [410, 550, 650, 740, 820, 910, 1000, 1100, 1220, 1360, 1540, 1820, 2420]
        downlink_mbps: [410, 550, 650, 740, 820, 910, 1000, 1100, 1220, 1360, 1540, 1820, 2420]
  # Six peers are cut off from the other seven. Both sides still reach the chain, or the server.
  partition:
    1 min: {network.schedule: [{at_s: 300, for_s: 60, split: [[0, 1, 2, 3, 4, 5]]}]}
    15 min: {network.schedule: [{at_s: 300, for_s: 900, split: [[0, 1, 2, 3, 4, 5]]}]}
  # Here all messages travel along the graph's links. The base has the first graph, and direct connections.
  topology:
    random regular: {network.routing: overlay}
    ring: {network.routing: overlay, topology.name: ring}
    small world: {network.routing: overlay, topology: {name: watts_strogatz, params: {degree: 6}}}
    scale-free: {network.routing: overlay, topology: {name: barabasi_albert, params: {links: 3}}}
    by region: {network.routing: overlay, topology.name: regions}

variants:
  training:
    # The protocol of open_training.
    verified, checkers:
      protocol: {validators: 0, checks: 3, exchange: partitioned, rollback_steps: auto}
      contracts: {absence: pause, grace_percent: 25}
    # That of open_training_quantised.
    verified, quantised:
      protocol: {validators: 0, checks: 3, rollback_steps: auto}
      contracts: {absence: pause, grace_percent: 25}
      learning.compression: {name: stochastic, params: {bits: 3}}
    # The defaults: two validators, whole updates, and deadlines that penalise.
    verified: {}
    verified, pausing: {contracts.absence: pause}
    all-reduce: {protocol.name: all_reduce}
    robust gossip:
      protocol: {name: gossip_sgd, rule.name: adaptive_self_centred_clip, gossip.order: adapt_then_combine}
    trusted server:
      protocol: {name: parameter_server, rule: {name: nnm, then.name: trimmed_mean}}
  # Two and four of thirteen peers send their update times -5 from the third round on.
  Byzantine:
    0 %: {}
    15 %: {adversaries: [{name: sign_flip, fraction: 0.15, start_step: 2, params: {scale: 5}}]}
    30 %: {adversaries: [{name: sign_flip, fraction: 0.3, start_step: 2, params: {scale: 5}}]}
    # Four peers send valid updates, as late and to as few peers as they can.
    stall: {adversaries: [{name: staller, fraction: 0.3, start_step: 2, params: {strategy: starve}}]}
