"""Workarounds for Pulumi's engine and SDK. Each module names the limit that it works around.

`tests/engine/test_workarounds.py` shows when one of them is no longer needed.
"""
