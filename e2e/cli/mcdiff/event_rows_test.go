//go:build e2e

package mcdiff

const (
	hookOne   = "arn:minio:sqs::one:webhook"
	hookTwo   = "arn:minio:sqs::two:webhook"
	addEvents = `mc event add $B ` + hookOne + ` --event put --prefix a/ --suffix .jpg; mc event add $B ` + hookOne + ` --event delete; mc event add $B ` + hookTwo
)

var eventRows = []row{
	{line: addEvents, output: "text", want: []string{"exit 0", `"Name":"suffix","Value":".jpg"`, "s3:ObjectAccessed:*"}},
	{line: `mc event add --json $B ` + hookOne + ` --event put,delete --prefix p`, output: "arn event prefix suffix"},
	{line: `mc event add $B ` + hookTwo, setup: addEvents},
	{line: `mc event add --ignore-existing $B ` + hookTwo + ` && mc event add -p $B ` + hookTwo, setup: addEvents, output: "text"},
	{line: `mc event add $B arn:minio:sqs::three:webhook`, refused: "MINIO_NOTIFY_WEBHOOK_ENABLE_three"},
	{line: `mc event add $B ` + hookOne + ` --event get`, refused: "s3:ObjectAccessed:* is not implemented"},
	{line: `mc event add $B ` + hookOne + ` --event create`},
	{line: `mc event add $B webhook`},
	{line: `mc event ls $B; mc event list $B ` + hookTwo, setup: addEvents, output: "text"},
	{line: `mc event ls --json $B`, setup: addEvents, output: "id arn event prefix suffix"},
	{line: `mc event ls $B`, output: "text"},
	{line: `mc event rm $B ` + hookTwo + ` && mc event rm $B ` + hookOne, setup: addEvents, output: "text"},
	{line: `mc event rm --event '' $B ` + hookOne, setup: addEvents, refused: "--event is empty"},
	{line: `mc event remove $B ` + hookOne + ` --event put --prefix a/ --suffix .jpg`, setup: addEvents, output: "text"},
	{line: `mc event rm $B ` + hookOne + ` --event put`, setup: addEvents},
	{line: `mc event rm $B`, setup: addEvents},
	{line: `mc event rm --force $B`, setup: addEvents, output: "text"},

	{line: `mc admin config set s notify_webhook:one endpoint=$HOOK queue_limit=0`, output: "text"},
	{line: `mc admin config set s notify_webhook:new endpoint=$HOOK auth_token=t0ps3cret 2>&1 | grep -o 'MINIO_.*'`, output: "text",
		want: []string{"exit 1", "MINIO_NOTIFY_WEBHOOK_ENABLE_new=on, MINIO_NOTIFY_WEBHOOK_ENDPOINT_new, MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_new", "!t0ps3cret"}},
	{line: `mc admin info --json s | grep -o 'arn:minio[a-z:]*'`, output: "text", want: []string{hookOne + "\n" + hookTwo}},
	{line: `mc admin config set s api requests_max=1`},
}
