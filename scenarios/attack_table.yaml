# yaml-language-server: $schema=scenario.schema.json
name: attack_table
description: >-
  The table of the BTARD paper's kind on digits: 16 peers, 7 of them send their gradients times -1000 from step 20 on.
  The verified protocol at two clipping radii, a trusted server with CenteredClip or the geometric median, and the
  plain mean. To draw the accuracy with and without the attack, run in a clone:
  python -m benchmarks.figures defences. attack_table_cifar10.yaml is the same for photographs.

# One validator a step, so that the attack lasts a while.
protocol:
  name: verified
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 100
  validators: 1
  clip_radius: 4.0

# Seven of sixteen is the most that an honest majority bears.
peers:
  count: 16
topology:
  name: random_regular
  params:
    degree: 6
adversaries:
  - name: sign_flip
    count: 7
    start_step: 20
    params:
      scale: 1000

# Handwritten digits, evaluated often.
learning:
  dataset:
    name: digits
  model:
    name: mlp
    params:
      hidden: [32]
  optimiser:
    learning_rate: 0.1
  evaluate_every: 2

# The same beacon without an elliptic curve.
beacon:
  group: ideal

# Other defences, and none.
contracts:
  assumed_byzantine: 7

baselines:
  verified_tau_40:
    protocol.clip_radius: 40.0
  server_centered_clip:
    protocol.name: parameter_server
    protocol.rule: {name: centered_clip, params: {tau: 1.0}}
  server_geometric_median:
    protocol.name: parameter_server
    protocol.rule: {name: geometric_median}
  mean:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
