name: site_names
protocol: {steps: 3, validators: 1, arithmetic: {name: portable}}
peers: {count: 4}
topology: {name: complete}
beacon: {group: ideal}
learning:
  dataset: {name: table, params: {file: [bern.parquet, bern_test.parquet, chur.parquet, chur_test.parquet]}}
  model: {name: logistic}
  batch_size: 4
baselines: {}
