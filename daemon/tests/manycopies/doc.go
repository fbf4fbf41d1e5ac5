// Package manycopies measures real volume servers that have 10,000 copies and 4,096 descriptors. It has
// only tests, with the build tag e2e: make many-copies.
package manycopies
