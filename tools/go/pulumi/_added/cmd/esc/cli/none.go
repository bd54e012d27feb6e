// Package cli stands in for the commands of Pulumi ESC.
package cli

import "errors"

type PrepareOptions struct{ Pretend, Redact bool }

func PrepareEnvironment(...any) (_, _, _ []string, _ any, _ error) {
	return nil, nil, nil, nil, errors.New("the lab's Pulumi does not support ESC environments")
}
