# yaml-language-server: $schema=scenario.schema.json
name: open_training
description: >-
  What verification buys and costs. Twenty peers train on non-IID data, with updates of 100 MB on links of 100 Mbit/s,
  and six of them plant a backdoor. The verified protocol slashes them and rolls back their steps. Beside it run
  trusted servers with robust aggregators, and the job without attackers. A small stand-in learns; sizes and durations
  are those of a model with 25 million parameters.
seed: 1

protocol:
  name: verified
  steps: 160
  validators: 2
  clip_radius: 1.3
  exchange: partitioned  # the traffic of all-reduce, with a checked sum
  rollback_steps: auto  # a conviction restores earlier weights
  arithmetic: {name: portable}  # the same bits on every machine, so anybody can audit the run

# The job tolerates six Byzantine peers, and waits instead of aborting if too many peers are absent.
contracts:
  assumed_byzantine: 6
  absence: pause

# One GPU each, with latencies measured between the regions of the world.
peers:
  count: 20
  device: gpu_rtx4090
  speed_spread: 0.05
network:
  uplink_mbps: 100
  downlink_mbps: 100

# From step 10 on, 30 % of the peers give an eighth of each batch a bright corner and the label 7. So little poison
# hardly stands out among non-IID gradients.
adversaries:
  - name: backdoor
    fraction: 0.3
    start_step: 10
    params: {target: 7, share: 0.125}

# Handwritten digits, of which each peer sees a few much more often than the others.
learning:
  partition:
    name: dirichlet
    params: {alpha: 0.3}
  model:
    name: mlp
    params: {hidden: [32]}
  batch_size: 32
  optimiser:
    name: momentum
    learning_rate: 0.2
    schedule: {name: cosine}
  evaluate_every: 2
  # An update has 100 MB, and a gradient takes 0.5 s, or 1 s in portable arithmetic. So the links limit a step; a job
  # that mostly computes takes nearly twice its twin's time in that arithmetic.
  nominal_parameters: 25_000_000
  nominal_flops: 6.25e+10

# A step waits for three blocks. These come four times a second and are final at once, as from a rollup's sequencer.
chain:
  profile: app_chain
  block_time_s: 0.25

# Additive integers in place of an elliptic curve: the same bytes and durations, quickly computed.
beacon:
  group: ideal

# Overhead is measured until this accuracy.
output:
  target_accuracy: 0.9

# Phocas did best against this attack on other seeds, and Multi-Krum against a cruder backdoor (docs/results/benefit.md).
# "unverified" is the twin, against which costs are measured.
baselines:
  best_server:
    protocol.name: parameter_server
    protocol.rule: {name: phocas, params: {}, then: null}
  krum_server:
    protocol.name: parameter_server
    protocol.rule: {name: multi_krum, params: {}, then: null}
  attack_free:
    adversaries: []
  unverified:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
