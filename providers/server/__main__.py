"""Entry point of the launchers, including those in users' projects."""

from metalswarm.runtime.server.start import main

if __name__ == "__main__":
    main()
