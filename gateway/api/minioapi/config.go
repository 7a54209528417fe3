package minioapi

import (
	"errors"
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/minio/minioadmin"
)

// setConfig handles `mc admin config set`. Settings cannot be changed through the API. For a
// notification target, the error names the environment variables to set. Once they match the
// command, the call succeeds, so that existing setup scripts keep working.
func (c *call) setConfig(body []byte) error {
	switch {
	case c.HTTP.Method != http.MethodPut:
		return s3.NewError(s3.CodeMethodNotAllowed, "")
	// Only root may proceed, because success would confirm that a guessed secret is correct.
	case !c.Account.Operator():
		return s3.NewError(s3.CodeNotImplemented, "minikv cannot change settings through MinIO's admin API. Define notification targets with "+
			notifyconfig.MinIOPrefix+"* variables, such as MINIO_NOTIFY_WEBHOOK_ENABLE and MINIO_NOTIFY_WEBHOOK_ENDPOINT.")
	}
	line, _, err := minioadmin.Open(c.HTTP.Context(), c.Found.Secret, nil, body)
	if errors.Is(err, minioadmin.ErrSealed) {
		return notImplemented(setConfigCall)
	}
	if err != nil {
		return err
	}
	command, ok := notifyconfig.ParseMinIOCommand(string(line))
	switch {
	case !ok:
		return notImplemented(setConfigCall)
	case command.Variables == nil:
		return s3.Errorf(s3.CodeNotImplemented, "minikv has no notification targets of the type %s. It has %s: see the setting notify.targets.",
			command.Type, strings.Join(notifyconfig.Types, ", "))
	}
	if c.Port.Notify.Satisfies(command) {
		c.Set("x-minio-config-applied", "true") // This header tells mc that no restart is needed.
		c.SendEmpty(http.StatusOK)
		return nil
	}
	names := command.Variables
	// Keep the first variable, ENABLE=on, and strip the values of the others, which may be secret.
	for i := 1; i < len(names); i++ {
		names[i], _, _ = strings.Cut(names[i], "=")
	}
	if len(names) == 1 && command.Type == notifyconfig.Webhook {
		names = append(names, notifyconfig.MinIOVariable(command.Type, "ENDPOINT", command.ID))
	}
	return s3.Errorf(s3.CodeNotImplemented, "minikv reads notification targets from its environment. Start the server with the variables %s, "+
		"set to the values of this command. The ARN is then arn:minio:sqs::%s:%s, and no `mc admin service restart` is needed.",
		strings.Join(names, ", "), command.ID, command.Type)
}

const setConfigCall = "set-config-kv"

func notImplemented(call string) error {
	return s3.Errorf(s3.CodeNotImplemented, "minikv does not implement the call %s of MinIO's admin API. Change settings in its configuration, "+
		"and check its health with `minikv status`.", call)
}
