package lines

import (
	"strings"

	textencoding "golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
	"golang.org/x/text/transform"
)

// tabled lists the legacy charsets that golang.org/x/text decodes, under the names that Logstash has for them. The charset constant inTable
// stands for the first row, and each higher value for the next row, so a charset c has the row c-inTable.
//
// In each of these charsets, the bytes of \r and \n are never part of another character, and a character does not depend on those before
// it. Lines can therefore be split before they are decoded.
var tabled = []struct {
	names string
	textencoding.Encoding
}{
	{"windows-1250 CP1250", charmap.Windows1250}, {"windows-1251 CP1251", charmap.Windows1251}, {"windows-1253 CP1253", charmap.Windows1253},
	{"windows-1254 CP1254", charmap.Windows1254}, {"windows-1255 CP1255", charmap.Windows1255}, {"windows-1256 CP1256", charmap.Windows1256},
	{"windows-1257 CP1257", charmap.Windows1257}, {"windows-1258 CP1258", charmap.Windows1258},
	{"windows-874 CP874 TIS-620", charmap.Windows874},
	{"ISO-8859-2", charmap.ISO8859_2}, {"ISO-8859-3", charmap.ISO8859_3}, {"ISO-8859-4", charmap.ISO8859_4},
	{"ISO-8859-5", charmap.ISO8859_5}, {"ISO-8859-6", charmap.ISO8859_6}, {"ISO-8859-7", charmap.ISO8859_7},
	{"ISO-8859-8", charmap.ISO8859_8}, {"ISO-8859-9", charmap.ISO8859_9}, {"ISO-8859-10", charmap.ISO8859_10},
	{"ISO-8859-13", charmap.ISO8859_13}, {"ISO-8859-14", charmap.ISO8859_14}, {"ISO-8859-15", charmap.ISO8859_15},
	{"ISO-8859-16", charmap.ISO8859_16},
	{"KOI8-R", charmap.KOI8R}, {"KOI8-U", charmap.KOI8U},
	{"IBM437 CP437", charmap.CodePage437}, {"IBM850 CP850", charmap.CodePage850}, {"IBM852 CP852", charmap.CodePage852},
	{"IBM866 CP866", charmap.CodePage866},
	{"GBK CP936 GB2312 EUC-CN", simplifiedchinese.GBK}, {"GB18030", simplifiedchinese.GB18030}, {"Big5 CP950", traditionalchinese.Big5},
	{"Shift_JIS SJIS Windows-31J CP932", japanese.ShiftJIS}, {"EUC-JP", japanese.EUCJP}, {"EUC-KR CP949", korean.EUCKR},
}

// charsetNames returns the valid values of the setting charset.
func charsetNames() []string {
	names := []string{"UTF-8", "ISO-8859-1", "windows-1252", "UTF-16LE", "UTF-16BE", "CP1252", "ASCII", "US-ASCII"}
	for _, row := range tabled {
		names = append(names, strings.Fields(row.names)...)
	}
	return names
}

// appendTabled decodes text from c, which must be a charset in tabled, and appends it to out as UTF-8.
func (c charset) appendTabled(out, text []byte) []byte {
	out, _, _ = transform.Append(tabled[c-inTable].NewDecoder(), out, text) // these decoders write U+FFFD, and do not fail
	return out
}

// wholeTabled returns the length of text without an incomplete last character. c must be a charset in tabled. It decodes from the start,
// because the second byte of a character can look like a first byte.
func (c charset) wholeTabled(text []byte) (length int) {
	decoder, discarded := tabled[c-inTable].NewDecoder(), make([]byte, 4096)
	for {
		_, used, err := decoder.Transform(discarded, text[length:], false)
		if length += used; err != transform.ErrShortDst {
			return length
		}
	}
}
