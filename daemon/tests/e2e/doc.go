// Package e2e tests the built program as processes on this host. The package contains only tests,
// which need the build tag e2e.
package e2e
