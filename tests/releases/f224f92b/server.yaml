name: server
description: A run without a chain, whose data set and model have their default parameters.
protocol: {name: parameter_server, steps: 3}
peers: {count: 4}
learning: {dataset: synthetic}
