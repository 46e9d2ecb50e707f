#!/usr/bin/env python3
"""Stands in for rustdoc under `cargo test --doc`, and writes the call into the directory $PONTOON_CALLS."""

import json
import os
import sys
from pathlib import Path

call = {"arguments": sys.argv[1:], "directory": os.getcwd(), "environment": dict(os.environ)}
Path(os.environ["PONTOON_CALLS"], os.environ["CARGO_PKG_NAME"]).write_text(json.dumps(call))
