# yaml-language-server: $schema=scenario.schema.json
name: shared_sequencer
description: >-
  A lane that several rollups share: 16 sequencers, elected by stake, lead four slots in a row; builders bid for
  the order of each block. A quarter of the stake is malicious and leaves its slots empty, so that now and then no
  transaction gets in for four, eight or twelve slots. In the baselines a leader holds one slot, and sixteen: the same
  share of slots is lost, in shorter and longer runs.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 2
peers:
  count: 12
adversaries:
  - name: sign_flip
    count: 3
    start_step: 5
learning:
  model:
    name: logistic
  evaluate_every: 8

beacon:
  group: ideal
  epoch_outputs: 128

chain:
  profile: optimism
  block_time_s: 1
  demand:
    load: 0.5
  source:
    name: shared_sequencer
    params:
      leaders: 16
      concentration: 0.5
      slots_per_leader: 4
      malicious: 0.25
      acts: empty
      builders: 5

baselines:
  one_slot:
    chain.source.params.slots_per_leader: 1
  sixteen_slots:
    chain.source.params.slots_per_leader: 16
  honest_leaders:
    chain.source.params.malicious: 0.0
