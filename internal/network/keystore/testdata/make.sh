#!/bin/sh
# Makes the files of this folder from throw-away keys, with OpenSSL 3 and Java 17's keytool.
set -e
rm -f ./*.p12 ./*.pem ./*.jks
tool() { keytool -J-XX:TieredStopAtLevel=1 "$@"; }
store="-storepass secret -keystore"
for name in ca node; do
	openssl ecparam -name prime256v1 -genkey -noout -out $name.key
done
openssl req -x509 -key ca.key -subj /CN=ca -days 36500 -out ca.pem
openssl req -new -key node.key -subj /CN=node | openssl x509 -req -CA ca.pem -CAkey ca.key -days 36500 -out node.pem

# keytool's defaults: two keys and a trusted certificate in one store.
tool -genkeypair -alias a -dname CN=a -keyalg EC -validity 1 -startdate 2020/01/01 $store mixed.p12
tool -genkeypair -alias b -dname CN=b -keyalg EC -validity 36500 $store mixed.p12
tool -importcert -noprompt -alias ca -file ca.pem $store mixed.p12
# A password beyond ASCII.
LC_ALL=C.UTF-8 tool -importkeystore -srckeystore mixed.p12 -srcstorepass secret -destkeystore mixed.jks -deststoretype JKS -deststorepass sécret

for way in PBE-SHA1-3DES PBE-MD5-DES PBE-SHA1-RC2-40 PBE-SHA1-RC2-128 PBE-SHA1-RC4-40 PBE-SHA1-RC4-128 PBE-SHA1-2DES; do
	openssl pkcs8 -topk8 -v1 $way -provider legacy -provider default -in node.key -passout pass:secret -out key-$way.pem
done
openssl pkcs8 -topk8 -v2 aes-128-cbc -v2prf hmacWithSHA512 -in node.key -passout pass:secret -out key-PBES2.pem
openssl pkcs8 -topk8 -scrypt -in node.key -passout pass:secret -out key-scrypt.pem
openssl ec -aes128 -in node.key -passout pass:secret -out key-traditional.pem
openssl pkcs12 -export -legacy -inkey node.key -in node.pem -certfile ca.pem -passout pass:secret -out legacy.p12
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:secret -out unmarked.p12
rm ca.key node.key
