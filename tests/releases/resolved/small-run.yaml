name: stored
description: A small portable run whose manifest states every setting, kept to check that later releases open it.
protocol: {steps: 6, arithmetic: {name: portable}, validators: 0, checks: all, rollback_steps: auto, replay_steps: 3}
peers: {count: 7}
topology: complete
learning:
  dataset: synthetic
  partition: dirichlet
  optimiser: {name: adam, learning_rate: 0.01}
  compression: top_k
adversaries: [{name: sign_flip, count: 1, start_step: 2}]
baselines:
  unprotected: {protocol.name: all_reduce}
  committee: {protocol.name: committee, protocol.validators: 1}
