// Package apidocs compares the pages for application developers with a running cluster.
package apidocs
