# yaml-language-server: $schema=scenario.schema.json
name: private_data
description: >-
  Twelve peers hold private, non-IID data, skewed by class. Each has committed to its shard; a batch is disclosed
  only to the sampled validator, and to all voters in a dispute. The summary gives the share of samples that
  were disclosed. Three peers flip their gradients' sign.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 60
  clip_radius: 1.0

peers:
  count: 12
adversaries:
  - name: sign_flip
    count: 3
    start_step: 5

learning:
  model:
    name: logistic
  privacy:
    data: private
  partition:
    name: dirichlet
    params: {alpha: 0.5}
  evaluate_every: 10
beacon:
  group: ideal
contracts:
  assumed_byzantine: 3 # so they cannot outweigh the others; they could make steps change nothing

# Without validators nobody is caught, and only a dispute discloses samples: a false challenge can still force one.
baselines:
  checks_off:
    protocol.validators: 0
  public_data:
    learning.privacy.data: public
