// Package k8s completes the stand-in for go-discover.
package k8s

type Provider struct{}
