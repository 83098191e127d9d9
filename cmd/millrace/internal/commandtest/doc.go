// Package commandtest has what the tests of commands share.
package commandtest
