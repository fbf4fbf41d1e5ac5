// Package manycopies measures real volume servers with 10,000 copies each. It has
// only tests, with the build tag e2e: make many-copies.
package manycopies
