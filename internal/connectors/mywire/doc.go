// Package mywire connects to MySQL and MariaDB, and sees each packet before the driver does.
//
// go-sql-driver logs in and runs statements. It exposes neither its packets nor its TLS connection, so this package makes the TLS
// handshake below it. A connector can then reserve memory for a row before the driver reads it, and send a command that the driver lacks.
//
//	packet    length (3) │ sequence number (1) │ body
//	message   the bodies of packets, up to the first that is shorter than 2^24-1 bytes
package mywire
