# yaml-language-server: $schema=scenario.schema.json
name: fee_market
description: >-
  The job shares its chain with background traffic that demands one and a half times the gas target, so the base
  fee rises until enough of it leaves. Underpriced transactions wait, and their senders bump the fee. Compare
  fees, waiting and fee bumps with the baseline that has the chain to itself.

protocol:
  verification: sampled  # validators alone; without this line, a job gets the safe defaults
  steps: 40
  validators: 2
peers:
  count: 12
learning:
  model:
    name: logistic
  evaluate_every: 8
beacon:
  group: ideal
  epoch_outputs: 48

# Half of the others pay up to 4 gwei; the first base fee is 1 gwei. A pending transaction is dropped after two minutes.
chain:
  profile: app_chain
  expiry_s: 120
  demand:
    load: 1.5
    cap_wei: 4000000000

baselines:
  alone:
    chain.demand: null
