package httpstate

import "errors"

type withoutNpm struct{ AutoPackageManager any }

func (withoutNpm) Pack(...any) ([]byte, error) {
	return nil, errors.New("the lab's Pulumi cannot publish Node.js policy packs")
}

var npm withoutNpm
