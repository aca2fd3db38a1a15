"""Uses the Python client of OpenAPI Generator. The argument is the URL of an agent."""

import sys

from openapi_client import ApiClient, Configuration, DefaultApi, JobDefinition
from openapi_client import JobDefinitionExecutorConfig as Request
from receiver import Receiver, schedule_in, wait_for_receipt

api = DefaultApi(ApiClient(Configuration(host=sys.argv[1])))
receiver = Receiver()

callback = JobDefinition(
    name="second",
    schedule=schedule_in(3600),
    ephemeral=True,
    executor="http",
    executor_config=Request(method="POST", url=receiver.url, body="2"),
)
assert api.post_jobs(callback, idempotency_key="second").stage == "waiting"
api.patch_jobs_job("second", JobDefinition(schedule=schedule_in(0)), kill="true")
assert receiver.next_call()[1] == b"2"
wait_for_receipt(lambda: api.get_audit_changes(job="second"))
assert api.get_jobs_job_why("second").stage == "succeeded"
assert api.post_jobs(callback, idempotency_key="second").name == "second"
assert "second" not in [job.name for job in api.get_jobs()]

api.post_jobs(JobDefinition(name="b", schedule="@daily", command="true"))
assert api.post_jobs_job_run("b").actual_instance.name == "b"
assert api.post_jobs_job_run("b", wait="1m").actual_instance[0].success
