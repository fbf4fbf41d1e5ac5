// Package lister lists the files in the volumes of one node.
package lister
