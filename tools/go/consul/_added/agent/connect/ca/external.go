package ca

import "errors"

var errExternal = errors.New("the lab's Consul has only its built-in CA")

func ParseAWSCAConfig(any) (any, error)   { return nil, errExternal }
func ParseVaultCAConfig(any) (any, error) { return nil, errExternal }
