name: row_counter
protocol: {steps: 3, validators: 1, arithmetic: {name: portable}}
peers: {count: 4}
topology: {name: complete}
beacon: {group: ideal}
learning:
  dataset: {name: table, params: {file: counted.csv}}
  model: {name: logistic}
  batch_size: 4
baselines: {}
