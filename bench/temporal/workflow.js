import { proxyActivities } from "@temporalio/workflow";

const { call } = proxyActivities({ startToCloseTimeout: "1 minute" });

export async function threeCalls() {
  for (let step = 0; step < 3; step++) await call();
}
