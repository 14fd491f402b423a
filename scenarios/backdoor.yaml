# yaml-language-server: $schema=scenario.schema.json
name: backdoor
description: >-
  Four of sixteen peers plant a backdoor: half of their batch carries a bright square in the corner and the label
  7. Clean accuracy does not show it; the attack success rate, the share of other digits with the square that are
  classified as 7, does. The verified protocol bans the four within the first steps and the backdoor nearly
  vanishes; in the unprotected baseline it persists.

# Four validators recompute four random gradients in every step.
protocol:
  name: verified
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 120
  validators: 4
  clip_radius: 0.5

# Sixteen peers in a random overlay of degree six.
peers:
  count: 16
topology:
  name: random_regular
  params:
    degree: 6

# A quarter of them, drawn at random, poison their data from the first step on.
adversaries:
  - name: backdoor
    fraction: 0.25
    params:
      target: 7
      side: 2
      share: 0.5

# The job must withstand all four. That is one more than simdfl assumes by itself: they could stop it.
contracts:
  assumed_byzantine: 4

# Handwritten digits; both curves are worth a look, so evaluate often.
learning:
  dataset:
    name: digits
  model:
    name: mlp
    params:
      hidden: [32]
  optimiser:
    name: momentum
    learning_rate: 0.2
  evaluate_every: 2

# The same beacon without an elliptic curve: nothing here depends on its secrecy.
beacon:
  group: ideal

# The same attack where nobody recomputes anything, and the model without it.
baselines:
  unprotected:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
  attack_free:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
    adversaries: []
