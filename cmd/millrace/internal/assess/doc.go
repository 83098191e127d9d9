// Package assess is `millrace assess`.
package assess
