package mytypes

import (
	"encoding/binary"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
)

var unicode = &charset{"utf8mb4", 4, fromUTF8, "45 46 224-247 255-323 608-610 2304-2559"}

// charsets has the character sets of MySQL and MariaDB. No number of a collation means different sets in the two.
var charsets = []*charset{
	unicode,
	{"utf8mb3", 3, fromUTF8, "33 76 83 192-215 223 576-578 2048-2303"},
	{"ascii", 1, fromUTF8, "11 65"},
	{"binary", 1, fromUTF8, "63"}, // for labels
	{"ucs2", 2, wideUnits(2, binary.BigEndian), "35 90 128-151 159 640-642 2560-2815"},
	{"utf16", 4, wideUnits(2, binary.BigEndian), "54 55 101-124 672-674 2816-3071"},
	{"utf16le", 4, wideUnits(2, binary.LittleEndian), "56 62"},
	{"utf32", 4, wideUnits(4, binary.BigEndian), "60 61 160-183 736-738 3072-3327"},

	legacy("latin1", 1, charmap.Windows1252, "5 8 15 31 47-49 94"),
	legacy("latin2", 1, charmap.ISO8859_2, "2 9 21 27 77"),
	legacy("latin5", 1, charmap.ISO8859_9, "30 78"),
	legacy("latin7", 1, charmap.ISO8859_13, "20 41 42 79"),
	legacy("greek", 1, charmap.ISO8859_7, "25 70"),
	legacy("hebrew", 1, charmap.ISO8859_8, "16 71"),
	legacy("tis620", 1, charmap.Windows874, "18 89"),
	legacy("cp850", 1, charmap.CodePage850, "4 80"),
	legacy("cp852", 1, charmap.CodePage852, "40 81"),
	legacy("cp866", 1, charmap.CodePage866, "36 68"),
	legacy("cp1250", 1, charmap.Windows1250, "26 34 44 66 99"),
	legacy("cp1251", 1, charmap.Windows1251, "14 23 50-52"),
	legacy("cp1256", 1, charmap.Windows1256, "57 67"),
	legacy("cp1257", 1, charmap.Windows1257, "29 58 59"),
	legacy("koi8r", 1, charmap.KOI8R, "7 74"),
	legacy("koi8u", 1, charmap.KOI8U, "22 75"),
	legacy("macroman", 1, charmap.Macintosh, "39 53"),

	legacy("big5", 2, traditionalchinese.Big5, "1 84"),
	legacy("gb2312", 2, simplifiedchinese.GBK, "24 86"),
	legacy("gbk", 2, simplifiedchinese.GBK, "28 87"),
	legacy("gb18030", 4, simplifiedchinese.GB18030, "248-250"),
	legacy("euckr", 2, korean.EUCKR, "19 85"),
	legacy("cp932", 2, japanese.ShiftJIS, "95 96"),
	legacy("sjis", 2, japanese.ShiftJIS, "13 88"),
	legacy("eucjpms", 3, japanese.EUCJP, "97 98"),
	legacy("ujis", 3, japanese.EUCJP, "12 91"),

	{"armscii8", 1, nil, "32 64"}, {"dec8", 1, nil, "3 69"}, {"geostd8", 1, nil, "92 93"}, {"hp8", 1, nil, "6 72"},
	{"keybcs2", 1, nil, "37 73"}, {"macce", 1, nil, "38 43"}, {"swe7", 1, nil, "10 82"},
}
