"""An ordinary PyTorch module, with the overlapping max-pooling whose gradient is a scatter."""

from torch import nn


def pooled():
    features = nn.Conv2d(3, 8, 3, padding=1), nn.BatchNorm2d(8), nn.ReLU(), nn.MaxPool2d(3, 2, 1)
    return nn.Sequential(*features, nn.Flatten(), nn.Dropout(0.2), nn.Linear(8 * 8 * 8, 10))
