package binlog

// Table is what a table map says about a table. It never changes. A Reader returns the same pointer while the description stays the
// same, unless it has seen very many tables in between.
type Table struct {
	Database, Name string
	Columns        []Column // also invisible and generated ones
	Key            []int    // the columns of the primary key, in its order
	Unreadable     string   // why its rows cannot be read, or ""
}

// Column describes a column.
type Column struct {
	Name               string
	Type               Type
	Nullable, Unsigned bool
	// Length is the maximum bytes of a Char or VarChar, the bits of a Bit, the precision of a Decimal, and the bytes of an Enum or Set.
	// For Blob, JSON, Geometry and Vector it is the size of the length before a value, from 1 for TINYBLOB to 4 for LONGBLOB.
	Length     int
	Scale      int      // the digits after the point of a Decimal, Time, DateTime or Timestamp
	Collation  uint16   // of a Char, VarChar, Blob, Enum or Set
	Labels     []string // of an Enum or Set, in its character set
	Geometry   int      // 0 for any, or the type's number in WKB
	Compressed bool     // MariaDB's attribute; the reader inflates the values
}

// Binary is the collation of bytes that are not text.
const Binary = 63

// Type is the type of a column, by its number in the log.
type Type uint8

// The types of columns. A Blob with a character set is a TEXT, or MariaDB's JSON.
const (
	TinyInt   Type = 1
	SmallInt  Type = 2
	Int       Type = 3
	Float     Type = 4
	Double    Type = 5
	BigInt    Type = 8
	MediumInt Type = 9
	Date      Type = 10
	Year      Type = 13
	VarChar   Type = 15
	Bit       Type = 16
	Timestamp Type = 17
	DateTime  Type = 18
	Time      Type = 19
	Vector    Type = 242
	JSON      Type = 245
	Decimal   Type = 246
	Enum      Type = 247
	Set       Type = 248
	Blob      Type = 252
	Char      Type = 254
	Geometry  Type = 255
)

// No column of a readable table has these types.
const (
	oldTimestamp      Type = 7
	oldTime           Type = 11
	oldDateTime       Type = 12
	compressedBlob    Type = 140
	compressedVarChar Type = 141
	oldVarChar        Type = 253
)
