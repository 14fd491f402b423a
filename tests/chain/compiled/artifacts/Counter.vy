count: public(uint256)

@deploy
def __init__(start: uint256):
    self.count = start + 1
