// Package up is `millrace up`: nodes and their services on one machine, with their certificates.
package up
