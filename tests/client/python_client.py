"""Uses the client of openapi-python-client. The argument is the URL of an agent."""

import importlib
import inspect
import pkgutil
import sys

from generated import Client, models
from generated.api import default
from receiver import Receiver, schedule_in, wait_for_receipt

client = Client(base_url=sys.argv[1])


def operation(name):
    return importlib.import_module(f"{default.__name__}.{name}").sync_detailed


def call(name, /, **arguments):
    response = operation(name)(client=client, **arguments)
    assert response.status_code < 300 and response.parsed is not None, (name, response)
    return response.parsed


definition = models.JobDefinition(
    name="a",
    schedule="@daily",
    command="echo hello",
    success_codes=[0, 3],
    notify=[models.JobDefinitionNotifyItem(command="true")],
)
assert call("post_jobs", body=definition).success_codes == [0, 3]
assert call("patch_jobs_job", job="a", body=models.JobDefinition(retries=2)).retries == 2
assert [job.notify for job in call("get_jobs")] == [[{"command": "true"}]]

[run] = call("post_jobs_job_run", job="a", wait="1m")
assert call("get_jobs_job_executions_id_output", job="a", id=run.id) == "hello\n"
assert call("post_jobs_job_notify_test", job="a")[0].delivered

# Each read has a response that the client can parse.
known = {"job": "a", "id": run.id, "schedule": "@daily"}
for module in pkgutil.iter_modules(default.__path__):
    if module.name.startswith("get") and module.name != "get_leave":
        wanted = inspect.signature(operation(module.name)).parameters
        required = [key for key, it in wanted.items() if it.default is it.empty or key == "schedule"]
        call(module.name, **{key: known[key] for key in required if key != "client"})

assert b'"echo hello"' in call("get_backup").payload.read()
call("delete_jobs_job", job="a")
call("post_restore", body=[definition])
assert call("get_jobs_job", job="a").command == "echo hello"

missing = operation("get_jobs_job")(client=client, job="none")
assert missing.status_code == 404 and isinstance(missing.parsed, models.Error), missing

# The filter as the manual has it.
selector = models.GetJobsMetadata.from_dict({"metadata[team]": "shop"})
assert call("get_jobs", metadata=selector) == []

receiver = Receiver()
callback = models.JobDefinition(
    name="first",
    schedule=schedule_in(3600),
    ephemeral=True,
    executor=models.JobDefinitionExecutor.HTTP,
    executor_config=models.JobDefinitionExecutorConfig(method="POST", url=receiver.url, body="1"),
)
assert call("post_jobs", body=callback, idempotency_key="first").stage == "waiting"
call("patch_jobs_job", job="first", kill="true", body=models.JobDefinition(schedule=schedule_in(0)))
assert receiver.next_call()[1] == b"1"
wait_for_receipt(lambda: call("get_audit_changes", job="first").payload.read())
assert call("post_jobs", body=callback, idempotency_key="first").name == "first"
assert operation("get_jobs_job")(client=client, job="first").status_code == 404
