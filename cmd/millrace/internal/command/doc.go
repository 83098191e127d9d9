// Package command has what all commands share: the connection to a cluster, profiles, tables, the terminal and errors of usage.
package command
