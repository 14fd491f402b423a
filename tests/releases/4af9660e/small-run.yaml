name: stored
description: A small portable run with the safe defaults, kept to check that later releases open it.
protocol: {steps: 6, arithmetic: {name: portable}}
peers: {count: 7}
learning:
  dataset: synthetic
  partition: dirichlet
  local_steps: {count: 2}
  compression: top_k
adversaries: [{name: sign_flip, count: 1, start_step: 2}]
baselines:
  unprotected: {protocol.name: all_reduce}
