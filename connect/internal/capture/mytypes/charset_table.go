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

// Windows and JIS give different characters to the same six codes.
const (
	ofWindows = "\uFF5E\u2225\uFF0D\uFFE0\uFFE1\uFFE2"
	ofJIS     = "\u301C\u2016\u2212\u00A2\u00A3\u00AC"
)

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

	{"latin1", 1, singleBytes(charmap.Windows1252, nil), "5 8 15 31 47-49 94"},
	{"latin2", 1, singleBytes(charmap.ISO8859_2, nil), "2 9 21 27 77"},
	{"latin5", 1, singleBytes(charmap.ISO8859_9, nil), "30 78"},
	{"latin7", 1, singleBytes(charmap.ISO8859_13, nil), "20 41 42 79"},
	{"greek", 1, singleBytes(charmap.ISO8859_7, nil), "25 70"},
	{"hebrew", 1, singleBytes(charmap.ISO8859_8, nil), "16 71"},
	{"tis620", 1, singleBytes(charmap.Windows874, nil), "18 89"},
	{"cp850", 1, singleBytes(charmap.CodePage850, nil), "4 80"},
	{"cp852", 1, singleBytes(charmap.CodePage852, nil), "40 81"},
	{"cp866", 1, singleBytes(charmap.CodePage866, nil), "36 68"},
	{"cp1250", 1, singleBytes(charmap.Windows1250, nil), "26 34 44 66 99"},
	{"cp1251", 1, singleBytes(charmap.Windows1251, nil), "14 23 50-52"},
	{"cp1256", 1, singleBytes(charmap.Windows1256, nil), "57 67"},
	{"cp1257", 1, singleBytes(charmap.Windows1257, nil), "29 58 59"},
	{"koi8r", 1, singleBytes(charmap.KOI8R, nil), "7 74"},
	{"koi8u", 1, singleBytes(charmap.KOI8U, nil), "22 75"},
	{"macroman", 1, singleBytes(charmap.Macintosh, nil), "39 53"},

	{"big5", 2, multipleBytes(traditionalchinese.Big5, "", ""), "1 84"},
	{"gb2312", 2, multipleBytes(simplifiedchinese.GBK, "", ""), "24 86"},
	{"gbk", 2, multipleBytes(simplifiedchinese.GBK, "", ""), "28 87"},
	{"gb18030", 4, multipleBytes(simplifiedchinese.GB18030, "", ""), "248-250"},
	{"euckr", 2, multipleBytes(korean.EUCKR, "", ""), "19 85"},
	{"cp932", 2, multipleBytes(japanese.ShiftJIS, "", ""), "95 96"},
	{"sjis", 2, multipleBytes(japanese.ShiftJIS, ofWindows, ofJIS), "13 88"},
	{"eucjpms", 3, multipleBytes(japanese.EUCJP, "", ""), "97 98"},
	{"ujis", 3, multipleBytes(japanese.EUCJP, ofWindows, ofJIS), "12 91"},

	{"armscii8", 1, nil, "32 64"}, {"dec8", 1, nil, "3 69"}, {"geostd8", 1, nil, "92 93"}, {"hp8", 1, nil, "6 72"},
	{"keybcs2", 1, nil, "37 73"}, {"macce", 1, nil, "38 43"}, {"swe7", 1, nil, "10 82"},
}
