// Package binlog reads the binary log of MySQL and MariaDB as a replica does, and returns its rows as text.
//
// An event begins with its type, its length and its table. So the reader discards the rows of other tables in pieces, and reserves
// memory for the rest before it reads them. Integers are little-endian unless a drawing says otherwise.
//
//	event   time (4) │ type (1) │ server id (4) │ length (4) │ offset of the next event (4) │ flags (2) │ body │ optional CRC-32
//
// The reader verifies the checksum of an event before it returns any part of it. The exception is a transaction of MySQL that has
// more than 512 KiB after compression: it has one checksum, which is verified before its last event.
//
// A value has the text that a SELECT gives in UTC and without conversion of character sets:
//
//	integers, Year, Bit   -12, without leading zeros
//	Float, Double         the shortest text of the float64
//	Decimal               -0.50, with all digits of the scale
//	Date                  2020-00-15
//	DateTime, Timestamp   2020-01-02 03:04:05.120, with all digits of the scale
//	Time                  -838:59:59.00
//	Char                  its bytes, without trailing spaces; BINARY(n) has n bytes
//	Enum, Set             the label; the labels with commas between them
//	JSON                  as MySQL prints it
//	all others            their bytes
package binlog
