//go:build e2e

package mcdiff

const deep = "d/a.txt,d/s/b b.txt,d/s/t/c,dx,d2/c,d/m/"

var printRows = []row{
	{line: `mc ls $B; mc ls $B/d; mc ls $B/d/a; mc ls $B/dx; mc ls $B/missing; mc ls $B/d/m/`, objects: deep, output: "text"},
	{line: `mc ls -r $B/d; mc ls --recursive $B/; mc ls -r $B/d/a; mc ls --summarize $B/d/`, objects: deep, output: "text"},
	{line: `mc ls --versions $B; mc ls --versions -r $B/k/`, objects: history, bucket: versioned, output: "text"},
	{line: `mc ls --json --versions -r $B`, objects: history, bucket: versioned, output: "key type size etag versionId versionOrdinal isDeleteMarker storageClass"},
	{line: `mc ls --json s | grep $N`, output: "key type"},
	{line: `mc ls $B-missing`},
	{line: `mc ls --json d; mc ls --json -r d; mc ls --json d/a`, files: "d/a,d/s/b,d/link>a", output: "key type"},

	{line: `mc du $B; mc du $B/d; mc du --depth 2 $B; mc du -d 1 $B/d/`, objects: deep, output: "text"},
	{line: `mc du --recursive $B`, objects: tree, output: "text"},
	{line: `mc du --versions --json $B`, objects: history, bucket: versioned, output: "prefix size objects isVersions"},
	{line: `mc du $B/missing`},

	{line: `mc stat --json $B/d/r`, objects: "+d/r", output: "name size etag type"},
	{line: `mc stat --json $B/d/; mc stat --json $B/d; mc stat --json --recursive $B/d/s`, objects: deep, output: "name size type"},
	{line: `mc stat $B && mc stat $B/missing`},
	{line: `mc stat $B/d/a`, objects: deep, refused: "does not exist"},

	{line: `echo in | mc cat $B/k f -`, objects: "k", files: "f", output: "text"},
	{line: `mc cat --version-id $V $B/gone`, objects: "gone,-gone", bucket: versioned, output: "text"},
	{line: `mc cat $B/missing`},
	{line: `mc head $B/n; mc head --lines 2 $B/n.gz; mc head -n 1 n; mc head $B/crlf`, output: "text",
		setup: `seq 20 >n; gzip -nk n; printf 'a\r\nb' >crlf; mc cp n n.gz crlf $B/`},

	{line: `mc find $B; mc find $B/d; mc find $B/d/; mc find $B/dx`, objects: deep, output: "text"},
	{line: `mc find $B/missing`},
	{line: `mc find $B --name '*.txt'`, objects: deep, output: "text", want: []string{"exit 0\ns/NAME/d/a.txt\ns/NAME/d/s/b b.txt\nbucket"}},
	{line: `mc find $B --name s; mc find $B --name 'd*'; mc find $B/d/ --name '[am]*'`, objects: deep, output: "text"},
	{line: `mc find $B --path 'd/s*'; mc find $B/d/ --path '*/t/*'; mc find s --path "$N/d2/*"`, objects: deep, output: "text"},
	{line: `mc find $B --ignore '*.txt'; mc find $B --regex '^d/s'`, objects: deep, output: "text"},
	{line: `mc find $B --larger 4 --smaller 11; mc find $B --larger 1KiB`, objects: deep, output: "text"},
	{line: `mc find $B --older-than 1d; mc find $B/d2 --newer-than 1d; mc find d --older-than 30d --name a`, objects: deep, files: "d/a", output: "text"},
	{line: `mc find $B --maxdepth 2; mc find $B/d/ --maxdepth 1`, objects: deep, output: "text"},
	{line: `mc find $B/d/s --print '{} {base} {dir} {size} {time} {""} {"base"}'`, objects: deep, output: "text"},
	{line: `mc find $B/dx --print '{url}' | xargs curl -sf`, objects: deep, output: "text"},
	{line: `mc find --versions $B`, objects: history, bucket: versioned, output: "text"},
	{line: `mc find --json $B`, objects: deep, output: "key size"},
	{line: `mc find $B --name '*.txt' --exec 'mc rm {}'`, objects: deep, want: []string{"!object s/NAME/d/s/b", "object s/NAME/d/s/t"}},
	{line: `mc find $B --exec false`, objects: deep},
	{line: `mc find d; mc find; mc find ./d/ --name a`, files: "d/a,d/s/b,d/e/,d/link>a", output: "text"},

	{line: `mc share download --expire 2h "$B/a b" | sed -n 's/^Share: //p' | xargs curl -sf`, objects: "a b", output: "text",
		want: []string{"exit 0"}},
	{line: `mc share download --json $B/d/`, objects: tree, output: "url timeLeft"},
	{line: `mc share download $B/missing`},
	{line: `mc share download -E 200h $B/k`, objects: "k", refused: "7 days"},
	{line: `mc share upload --expire 1h $B/k | sed -n 's/^Share: //p' | xargs curl -sf -T f`, files: "f",
		minioLine: `mc share upload --expire 1h $B/k | sed -n 's/^Share: //p' | sed 's/<FILE>/f/' | sh`},
}

var bucketRows = []row{
	{line: `mc mb $B-a $B-b; mc mb --with-lock $B-c; mc mb --with-versioning $B-d; mc mb --region eu-west-1 $B-e`, output: "text"},
	{line: `mc mb --ignore-existing --with-versioning $B`},
	{line: `mc mb $B`, refused: "already own it"},
	{line: `mc mb $B/x/y; mc mb -p $B-new/z/`, want: []string{"object s/NAME/x/y/", "object s/NAME-new/z/"}},
	{line: `mc mb -p one ./two/deep && mc mb one one/sub && touch one/sub/f two/deep/f`},
	{line: `mc mb typo/bucket`, refused: "no alias"},
	{line: `mc rb $B`, output: "text"},
	{line: `mc rb $B`, objects: "k"},
	{line: `mc rb --force --dangerous $B`, objects: history, bucket: versioned},
	{line: `mc rb --force $B-missing`},
	{line: `mc rb --force $B/d`, objects: "d/a", want: []string{"bucket s/NAME", "!object"}},
	{line: `mc rb $B/d`, refused: "not a bucket"},

	{line: `mc version info $B; mc version enable $B; mc version info $B`, output: "text"},
	{line: `mc version suspend $B; mc version info $B`, bucket: versioned, output: "text"},

	{line: `mc tag set $B 'a=b+c&d=e%20f&g'; mc tag set $B/r a=b`, objects: "+r"},
	{line: `mc tag set $B/r 'a=1&a=2'`, objects: "+r", refused: "more than once"},
	{line: `mc tag set $B/r ""`, objects: "+r", refused: "No tags"},
	{line: `mc tag list --json $B/r`, objects: "+r", output: "tagset"},
	{line: `mc tag list $B`},
	{line: `mc tag remove $B/r; mc tag remove $B`, objects: "+r", setup: `mc tag set $B a=b`},

	{line: `mc quota set $B --size 1.5G >/dev/null; mc quota info --json $B`, output: "bucket quota"},
	{line: `mc quota set $B --size 2gi`},
	{line: `mc quota set $B/prefix --size 1G`, refused: "whole bucket"},
	{line: `mc quota clear $B`, setup: `mc quota set $B --size 1G`},

	{line: `mc encrypt set sse-s3 $B; mc encrypt info $B`, output: "text"},
	{line: `mc encrypt set sse-kms $B`},
	{line: `mc encrypt set sse-kms missing $B`},
	{line: `mc encrypt clear $B; mc encrypt info $B`, setup: `mc encrypt set sse-s3 $B`},

	{line: `mc retention set --default compliance 30D $B; mc retention info --default $B; mc retention info $B`, bucket: locked, output: "text"},
	{line: `mc retention set --default governance 1y $B`, bucket: versioned},
	{line: `mc retention set --default compliance 30 $B`, bucket: locked, refused: "not a retention period"},
	{line: `mc retention set --default compliance 1d $B/k`, bucket: locked, objects: "k", refused: "whole bucket"},
	{line: `mc retention set governance 2d $B/dx; mc retention set --recursive compliance 1y $B/d/`, bucket: locked, objects: tree},
	{line: `mc retention set governance 1d $B/r`, bucket: locked, objects: "%r"},
	{line: `mc retention clear --default $B`, bucket: locked, objects: "%r", setup: defaultRetention},
	{line: `mc retention clear $B/r`, bucket: locked, objects: "%r,%r2", setup: defaultRetention, want: []string{"exit 0", `"Days":30`}},
	{line: `mc retention clear --recursive $B`, bucket: locked, objects: "%r,%r2", setup: defaultRetention},
	{line: `mc retention clear $B`, bucket: locked, setup: defaultRetention, refused: "--default"},
	{line: `mc retention info $B/k`, bucket: locked, objects: "k", setup: defaultRetention, want: []string{"NO RETENTION"}},
	{line: `mc retention info --json --recursive $B`, bucket: locked, objects: "k,%r", output: "urlpath mode"},
}

const defaultRetention = `mc retention set --default governance 30d $B`

// policy returns a command line that writes policy.json and sets it as the bucket's policy. Each
// statement allows access to everyone, and "@" in it stands for the bucket's ARN.
func policy(statements ...string) string {
	text := ""
	for _, s := range statements {
		text += `,{"Effect":"Allow","Principal":{"AWS":["*"]},` + s + `}`
	}
	return `echo '{"Version":"2012-10-17","Statement":[` + text[1:] + `]}' | sed "s/@/arn:aws:s3:::$N/g" >policy.json; mc anonymous set-json policy.json $B`
}

const reasonStillPublic = "objects that stay public change the exit code"

var anonymousRows = []row{
	{line: `mc anonymous get $B; mc anonymous get-json $B; mc anonymous set download $B; mc anonymous get $B`, output: "text"},
	{line: `mc anonymous set upload $B; mc anonymous get $B`, output: "text"},
	{line: `mc anonymous set public $B; mc anonymous set public $B; mc anonymous get $B/x`, output: "text"},
	{line: `mc anonymous set public $B; mc anonymous set download $B`},
	{line: `mc anonymous set public $B; mc anonymous set private $B`},
	{line: `mc anonymous set download "$B/a b"; mc anonymous set upload $B/q/; mc anonymous set public $B/r/; mc anonymous get $B; mc anonymous get $B/q/`, output: "text"},
	{line: `mc anonymous set download $B/p/; mc anonymous set public $B/q/; mc anonymous set none $B/q/`},
	{line: `mc anonymous set download $B/p/; mc anonymous set download $B/q/; mc anonymous set none $B/p/; mc anonymous set none $B/q/`},
	{line: `mc anonymous set download $B; mc anonymous set upload $B/p/; mc anonymous set none $B/p/`, exitDiffers: reasonStillPublic, want: []string{"exit 1", "still allows", "!PutObject"}},
	{line: `mc anonymous set download $B/p/; mc anonymous set download $B; mc anonymous set none $B`, exitDiffers: reasonStillPublic},
	{line: `mc anonymous set none $B/drafts/`, setup: policy(`"Action":["s3:GetObject"],"Resource":["@/drafts/*","@/press/*"]`),
		want: []string{"exit 0", "!NAME/drafts/*", "s3:GetObject NAME/press/*"}},
	{line: `mc anonymous set none $B/p/`, differs: "MinIO's mc keeps a listing that is granted with StringLike", want: []string{"exit 0", "!policy Allow"},
		setup: policy(`"Action":["s3:GetObject"],"Resource":["@/p/*"]`, `"Action":["s3:ListBucket"],"Resource":["@"],"Condition":{"StringLike":{"s3:prefix":["p/*"]}}`)},
	{line: `mc anonymous set none $B`, setup: policy(`"Action":"s3:*","Resource":["@","@/*"]`), differs: "MinIO's mc leaves the bucket public", want: []string{"exit 0", "!policy Allow"}},
	{line: `mc anonymous set none $B`, setup: policy(`"Action":["s3:GetObject","s3:ListBucket"],"Resource":["@","@/*"]`), differs: "MinIO's mc leaves a grant",
		want: []string{"exit 0", "!policy Allow"}},
	{line: `mc anonymous set none $B/p/`, setup: policy(`"Action":["s3:GetObject"],"Resource":["@/*.jpg"]`), exitDiffers: reasonStillPublic},
	{line: `mc anonymous set download $B`, setup: policy(`"Action":["s3:PutObject"],"Resource":["@/*"],"Condition":{"IpAddress":{"aws:SourceIp":["192.0.2.0/24"]}}`)},
	{line: `mc anonymous set none $B; mc anonymous get $B; mc anonymous set-json policy.json $B; mc anonymous get $B`, setup: policy(`"Action":["s3:GetObject"],"Resource":["@/*"]`)},
	{line: `mc anonymous list $B; mc anonymous list $B/q --json`, setup: `mc anonymous set download $B/p; mc anonymous set upload $B/q/; mc anonymous set public $B/r`, output: "text"},
	{line: `mc anonymous set everything $B`, refused: "unknown permission"},
	{line: `mc policy set download $B/p; mc policy upload $B/q`, minioLine: `mc anonymous set download $B/p; mc anonymous set upload $B/q`},
}

// ruleRows has each row for `mc ilm` and for `mc ilm rule`.
var ruleRows = append(ilmRows("mc ilm"), ilmRows("mc ilm rule")...)

func ilmRows(ilm string) []row {
	rules := func(text string) string { return `echo '{"Rules":[` + text + `]}' | ` + ilm + ` import $B` }
	two := rules(`{"ID":"a","Status":"Enabled","Filter":{"Prefix":"p"},"Expiration":{"Days":2}},{"ID":"b","Status":"Disabled","Filter":{"Tag":{"Key":"k","Value":"v"}},"Expiration":{"Date":"2099-01-01T00:00:00Z"}}`)
	return []row{
		{line: ilm + ` add --expire-days 1 $B/p/; ` + ilm + ` add --expire-days 2 --prefix q $B/p/; ` + ilm + ` add --expire-delete-marker $B`},
		{line: ilm + ` add --noncurrent-expire-days 3 --noncurrent-expire-newer 2 --tags 'a=b+c&d=e' --size-gt 1M --size-lt 2MiB $B`},
		{line: ilm + ` add --id x --expiry-days 3 --noncurrentversion-expiration-days 2 $B`,
			minioLine: rules(`{"ID":"x","Status":"Enabled","Expiration":{"Days":3},"NoncurrentVersionExpiration":{"NoncurrentDays":2}}`)},
		{line: ilm + ` add --noncurrent-expire-newer 2 $B`, minioLine: ilm + ` add --noncurrent-expire-newer 2 --noncurrent-expire-days 1 $B`},
		{line: ilm + ` add --expire-days 1 --expire-delete-marker $B`, refused: "two rules"},
		{line: two + ` >/dev/null; ` + ilm + ` export $B`, output: "Rules"},
		{line: rules(`{"ID":"a","Status":"Enabled","Fitler":{"Prefix":"p"},"Expiration":{"Days":30}}`), refused: "unknown element Fitler"},
		{line: rules(`{"ID":"a","Status":"Enabled","Filter":{"And":{},"Prefix":"p"},"Expiration":{"Days":30,"ExpiredObjectAllVersions":false}}`)},
		{line: rules(`{"ID":"a","Status":"Enabled","Transition":{"Days":30,"StorageClass":"STANDARD_IA"},"AbortIncompleteMultipartUpload":{"DaysAfterInitiation":2}}`) + `; ` + ilm + ` export $B`},
		{line: rules(`{"ID":"a","Status":"Enabled","Expiration":{"Days":30,"ExpiredObjectAllVersions":true}}`), refused: "ExpiredObjectAllVersions"},
		{line: rules(`{"ID":"a","Status":"Enabled","Expiration":{"Days":30},"DelMarkerExpiration":{"Days":1}}`), refused: "DelMarkerExpiration"},
		{line: ilm + ` export $B || ` + ilm + ` ls $B`},
		{line: ilm + ` ls --json --expiry $B; ` + ilm + ` ls --transition $B >/dev/null`, setup: two, output: "config"},
		{line: ilm + ` rm --id a $B && ` + ilm + ` rm --id missing $B`, setup: two},
		{line: ilm + ` rm --all --force $B`, setup: two},
	}
}

const (
	user     = `mc admin user add s $N user-secret`
	document = `echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::b/*"]}]}' >p.json`
	member   = user + `; mc admin group add s $N-group $N`
)

var adminRows = append([]row{
	{line: `printf '\xef\xbb\xbfuser-secret\r\n' | mc admin user add s $N && mc alias set u $S $N user-secret`,
		differs: "a byte order mark is no part of the secret", want: []string{"exit 0"}},
	{line: `printf 'secret-\xe4123\n' | mc admin user add s $N`, refused: "standard input is not text"},
	{line: user + `; printf '%s\n' $N-asked asked-secret | mc admin user add s; mc admin user disable s $N`},
	{line: `mc admin user disable s $N >/dev/null; mc admin user enable s $N >/dev/null; mc admin user info --json s $N; mc admin user list --json s | grep $N`, setup: user, output: "accessKey userStatus"},
	{line: `mc admin user remove s $N && mc admin user info s $N`, setup: member},
	{line: `mc admin group add s $N-group $N; mc admin group disable s $N-group; mc admin group list s | grep $N`, setup: user},
	{line: `mc admin group disable s $N-group >/dev/null; mc admin group enable s $N-group >/dev/null; mc admin group info --json s $N-group`, setup: member, output: "groupName groupStatus members"},
	{line: `mc admin group remove s $N-group`, setup: member},
	{line: `mc admin group remove s $N-group $N; mc admin group remove s $N-group`, setup: member},
	{line: `mc admin policy create s $N p.json; mc admin policy info s $N; mc admin policy list s | grep $N`, setup: document},
	{line: `mc admin policy remove s $N`, setup: document + `; mc admin policy create s $N p.json`},
	{line: `mc admin policy attach s readonly writeonly --user $N; mc admin policy attach s readonly --group $N-group; mc admin policy detach s writeonly --user $N`, setup: member},
	{line: `mc admin policy detach s readonly --group $N-group`, setup: member + `; mc admin policy attach s readonly -g $N-group`},
	{line: `mc admin policy set s readonly user=$N`, minioLine: `mc admin policy attach s readonly --user $N`, setup: user},
	{line: `mc admin policy entities s --user $N --group $N-group --policy readonly | grep -c $N >/dev/null`, setup: member + `; mc admin policy attach s readonly -u $N`},
	{line: `mc admin policy entities s --user $N --json | grep -o '"userMappings.*'; mc admin group ls s --json | grep -c '"groups":.*"'$N-group`,
		setup: member + `; mc admin policy attach s readonly -u $N`, output: "text"},
	{line: `mc admin user policy s $N`, setup: user + "; " + document + `; mc admin policy create s $N p.json; mc admin policy attach s $N -u $N`, output: "Version Statement"},
	{line: `mc admin user policy s $N`, setup: user},
	{line: `mc admin info --json s`, output: "status"},
	{line: `mc admin service restart s && mc admin service restart s --wait --json`, minioLine: `true`}, // the built-in mc has nothing to restart
	{line: `mc admin cluster iam export s; mc admin cluster iam export s --output users.zip`},
	{line: `mc admin cluster iam import s users.zip`, setup: user + `; mc admin cluster iam export s -o all.zip; mc admin user rm s $N; ` + onlyOwnUser},
	{line: `mc admin cluster bucket export $B --output settings.zip`, minioLine: `mc admin cluster bucket export $B; mv s/*.zip settings.zip; rmdir s`},
	{line: `mc admin cluster bucket import $B settings.zip`, setup: `mc tag set $B a=b; mc admin cluster bucket export $B -o settings.zip; mc tag remove $B`},
	{line: `mc admin accesskey create s $N --access-key $N-key --secret-key key-secret --expiry-duration 168h; mc admin accesskey list s | grep $N-key`, setup: user},
	{line: `mc admin accesskey create s $N --access-key $N-key --expiry-duration 7d`, setup: user,
		differs: "MinIO's mc ignores days, and the key never expires", want: []string{"expiration DAY+7"}},
	{line: `mc admin accesskey create s $N --access-key $N-key --expiry-duration -1h`, refused: "negative"},
	{line: `mc admin user svcacct add s $N --access-key $N-key --secret-key key-secret --expiry-duration 48h`, setup: user,
		minioLine: `mc admin accesskey create s $N --access-key $N-key --secret-key key-secret --expiry-duration 48h`},
}, append(keyRows("mc admin accesskey", "create"), keyRows("mc admin user svcacct", "add")...)...)

// onlyOwnUser is a command that reduces an IAM export to the row's own user, so that importing it
// does not recreate the users of other rows.
const onlyOwnUser = `python3 -c '
import json, os, zipfile
with zipfile.ZipFile("all.zip") as old, zipfile.ZipFile("users.zip", "w") as new:
    for name in old.namelist():
        new.writestr(name, json.dumps({k: v for k, v in json.loads(old.read(name)).items() if k == os.environ["N"]}))'`

func keyRows(keys, create string) []row {
	key := user + `; mc admin accesskey create s $N --access-key $N-key --secret-key key-secret`
	return []row{
		{line: keys + ` ` + create + ` s $N --access-key $N-key --secret-key key-secret --name a --description "b c" --policy p.json; ` + keys + ` disable s $N-key`, setup: user + "; " + document},
		{line: keys + ` disable s $N-key; ` + keys + ` enable s $N-key; ` + keys + ` info s $N-key; ` + keys + ` list s $N | grep $N-key`, setup: key},
		{line: keys + ` remove s $N-key`, setup: key},
		{line: keys + ` ` + create + ` s $N --access-key $N-key --secret-key key-secret --expiry 2099-01-31`, setup: user},
		{line: keys + ` edit s $N-key --secret-key new-secret --name a --description "b c" --policy p.json --expiry 2099-01-31T12:00`, setup: key + "; " + document},
		{line: keys + ` edit s $N-key`, setup: key},
		{line: keys + ` edit s $N-key --expiry soon`, setup: key, refused: "--expiry"},
		{line: keys + ` edit s $N-key --expiry-duration 48h`, setup: key, minioLine: `mc admin accesskey edit s $N-key --expiry-duration 48h`},
		{line: keys + ` info s $N-key --policy | grep -c s3:GetObject\"`, minioLine: `mc admin user svcacct info s $N-key --policy | grep -c s3:GetObject\"`,
			setup: key + "; " + document + `; mc admin accesskey edit s $N-key --policy p.json`, output: "text"},
	}
}

const alias = `mc -C config alias set x $S $KEY $SECRET`

var clientRows = []row{
	{line: `mc --config-dir config alias set x $S/ $KEY $SECRET --api S3v4 --path on; mc -C config ls x/$N`, objects: "k", output: "text"},
	{line: `printf '%s\n' $KEY $SECRET | mc -C config alias set x $S`},
	{line: `mc -C config alias set x $S $KEY $SECRET --lookup path`, minioLine: alias + ` --path on`},
	{line: `mc -C config alias set x $S $KEY wrong-secret`},
	{line: alias + ` --path sideways`, refused: "unknown"},
	{line: `mc -C config alias list --json x`, setup: alias, output: "alias URL accessKey api path"},
	{line: `mc -C config alias list missing`},
	{line: `mc -C config alias remove x`, setup: alias},
	{line: `mc -C config config host add x $S $KEY $SECRET --api S3v4 --path on --lookup auto; mc -C config config host list x`, minioLine: alias + ` --api S3v4 --path on`},
	{line: `mc -C config config host remove x`, minioLine: `mc -C config alias remove x`, setup: alias},

	{line: `mc ready s; mc ready --cluster-read s`, output: "text"},
	{line: `mc ready --maintenance s`, refused: "minikv status"},
	{line: `mc ping --count 1 s && mc ping --exit s`},

	{line: `mc --quiet --no-color --disable-pager cp f $B`, files: "f"},
	{line: `mc --debug ls $B 2>&1 | grep -c DEBUG >/dev/null`},
	{line: `mc -C config --insecure cp f $O`, files: "f"},
	{line: `mc -C config cp f $O`, files: "f", refused: "certificate"},
	{line: `mc --limit-upload 1MiB cp f $B; mc --limit-download 1MiB cp $B/f g`, files: "f"},
	{line: `mc --limit-upload fast cp f $B`, files: "f", refused: "not a size"},
	{line: `mc --resolve localhost:${S##*:}=127.0.0.1 cp f $L`, files: "f"},
	{line: `mc --resolve nonsense cp f $B`, files: "f", refused: "HOST[:PORT]=IP"},
	{line: `mc --custom-header Cache-Control:no-store cp f $B`, files: "f", want: []string{"Cache-Control=no-store"}},
}
