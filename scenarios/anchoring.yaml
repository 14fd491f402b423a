# yaml-language-server: $schema=scenario.schema.json
name: anchoring
description: >-
  One job, three ways of anchoring it: every transaction on a chain with twelve-second blocks; steps on the peers'
  own sidechain, with one signed checkpoint per epoch; and BTARD, with no chain at all. Compare time, gas and
  bytes in the table of costs.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 80
  clip_radius: 1.2

peers:
  count: 16
adversaries:
  - name: sign_flip
    count: 4
    start_step: 8

learning:
  model:
    name: logistic
  evaluate_every: 8
beacon:
  group: ideal
  epoch_outputs: 40

# Ethereum's pace and prices: what steps cost on a main chain.
chain:
  profile: ethereum_l1

baselines:
  epoch:
    protocol.anchoring.policy: epoch
  btard:
    protocol.name: btard
