install -d data
