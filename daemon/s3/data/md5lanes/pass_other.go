//go:build !amd64

package md5lanes

func passes() []pass { return nil }
