// Package node has the commands that run a node or work on its files.
package node
