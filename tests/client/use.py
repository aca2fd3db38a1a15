"""Uses the client that run.sh has generated. The argument is the socket of an agent."""

import importlib
import inspect
import pkgutil
import sys

import httpx
from generated import Client, models
from generated.api import default

transport = httpx.HTTPTransport(uds=sys.argv[1])
client = Client(base_url="http://localhost", httpx_args={"transport": transport})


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

assert '"echo hello"' in call("get_backup")
call("delete_jobs_job", job="a")
call("post_restore", body=[definition])
assert call("get_jobs_job", job="a").command == "echo hello"

missing = operation("get_jobs_job")(client=client, job="none")
assert missing.status_code == 404 and isinstance(missing.parsed, models.Error), missing
print("client-test: passed")
