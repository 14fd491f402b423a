# yaml-language-server: $schema=scenario.schema.json
name: classroom_attack
description: >-
  The experiment of the BTARD paper on a scale for a lesson: sixteen peers, six of them Byzantine from the first
  step, the most that cannot steer a job with two validators. Expect the last attacker to be removed after about twenty steps.

# Two validators re-check two random peers in every step.
protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 80
  validators: 2

# Sixteen peers in a random overlay of degree six.
peers:
  count: 16
topology:
  name: random_regular
  params:
    degree: 6

# Six of them, drawn at random, send their gradients multiplied by -1000.
adversaries:
  - name: sign_flip
    count: 6
    start_step: 0
    params:
      scale: 1000

# Handwritten digits, evaluated often enough to see the dip and the recovery.
learning:
  evaluate_every: 2

# The same class without attackers, and without protection.
contracts:
  assumed_byzantine: 6

baselines:
  attack_free:
    adversaries: []
  unprotected:
    protocol.name: all_reduce
    protocol.rule: {name: mean, params: {}, then: null}
