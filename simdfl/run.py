"""``python -m simdfl.run FILE`` is ``simdfl run FILE``."""

import sys

from simdfl.cli import main

if __name__ == "__main__":
    sys.argv.insert(1, "run")
    sys.exit(main())
