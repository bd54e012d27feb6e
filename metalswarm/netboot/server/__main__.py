"""Commands of the program on the boot host."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from metalswarm.netboot.server.medium import build_medium
from metalswarm.netboot.server.prepare import prepare
from metalswarm.netboot.server.service import serve


def main() -> None:
    """Run `prepare ROOT IMAGES [--media]`, `serve FOLDER [--until-eof]` or `medium FOLDER HOST <ARCHIVE`."""
    parser = argparse.ArgumentParser(prog="boot.pyz")
    commands = parser.add_subparsers(dest="command", required=True)
    first = commands.add_parser("prepare")
    first.add_argument("root", type=Path)
    first.add_argument("images", type=Path)
    first.add_argument("--media", action="store_true")
    second = commands.add_parser("serve")
    second.add_argument("folder", type=Path)
    second.add_argument("--until-eof", action="store_true")
    third = commands.add_parser("medium")
    third.add_argument("folder", type=Path)
    third.add_argument("host")
    options = parser.parse_args()
    if options.command == "prepare":
        prepare(options.root.resolve(), options.images, media=options.media)
    elif options.command == "medium":
        sys.stdout.write(build_medium(options.folder.resolve(), options.host, sys.stdin.buffer.read()))
    else:
        serve(options.folder.resolve(), until_eof=options.until_eof)


if __name__ == "__main__":
    main()
