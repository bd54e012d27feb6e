"""Entry point of the launchers, including those in users' projects."""

import gc

from metalswarm.runtime.server import COLLECT_AFTER

if __name__ == "__main__":
    gc.set_threshold(COLLECT_AFTER)

    from metalswarm.runtime.server.main import main

    main()
