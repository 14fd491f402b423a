# yaml-language-server: $schema=scenario.schema.json
name: byzantine_30pct
description: >-
  Twenty peers train a digit classifier; six of them turn Byzantine after twenty steps and send gradients
  multiplied by -1000. The verified protocol finds them, takes their stakes and undoes their steps, so that the model
  audits clean. Three baselines show what the attack does without protection, and what the protection costs.
seed: 1

# What the peers run: gradients are committed, clipped and averaged. Other peers recompute each of them, and a
# conviction undoes the steps from the invalid gradient on.
protocol:
  name: verified
  steps: 120
  arithmetic: {name: prefer_portable}  # the same bits on every machine, so anybody can audit the run

# Who takes part: twenty peers on like machines.
peers:
  count: 20
  device: laptop_cpu

# Who cheats: 30 % of the peers, drawn at random, from step 20 on and in every step.
adversaries:
  - name: sign_flip
    fraction: 0.3
    start_step: 20
    params:
      scale: 1000

# Who gossips with whom: a random overlay in which every peer has six neighbours. It carries only broadcasts. Gradients
# go directly between all pairs, unless you set network.routing: overlay.
topology:
  name: random_regular
  params:
    degree: 6

# How fast they talk: latencies and bandwidths measured between the regions of the world.
network:
  latency: simblock_2019
  shares: bitcoin_2019
  bandwidth: simblock_2019

# What they learn: handwritten digits, with one hidden layer.
learning:
  dataset:
    name: digits
  model:
    name: mlp
    params:
      hidden: [64]
  batch_size: 32
  optimiser:
    name: momentum
    learning_rate: 0.2
    schedule:
      name: cosine
  evaluate_every: 5

# Where commitments and verdicts go: a dedicated chain with a block every two seconds.
chain:
  profile: app_chain
  block_time_s: 2

# What to compare with: the same run but for what stands here. "unverified" is the twin, against which costs are measured.
baselines:
  attack_free:
    adversaries: []
  unprotected:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
  unverified:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
