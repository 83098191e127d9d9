"200": ok
"404": {text: missing, retry: no}
500: number
plain: 0x1F
