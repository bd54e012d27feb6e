// Package envoyextensions refuses every Envoy extension.
package envoyextensions

import "errors"

func ValidateExtensions[T any](wanted []T) error {
	if len(wanted) == 0 {
		return nil
	}
	return errors.New("the lab's Consul does not support Envoy")
}
