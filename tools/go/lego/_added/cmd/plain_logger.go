package cmd

import "github.com/go-acme/lego/v5/log"

// The plain logger takes the place of the coloured one.
var logger = log.Default()
