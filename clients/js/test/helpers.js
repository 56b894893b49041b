/** The nodes of a real cluster, which the Go tests provide. */
export const endpoints = process.env.CARTWHEEL_TEST_ENDPOINTS?.split(",");
export const needsCluster = { skip: !endpoints && "set CARTWHEEL_TEST_ENDPOINTS to the URLs of a new cluster of three nodes" };

export async function collect(iterable, items = []) {
  for await (const item of iterable) items.push(item);
  return items;
}

const realTimers = { setTimeout, clearTimeout };

/**
 * Makes `clock.now` the client's time for the rest of the test. Returns a function that advances the clock, and runs the timers
 * that are due. Only a timer without a delay runs by itself.
 */
export function simulateClock(t, clock) {
  const timers = new Set();
  const runIfDue = (timer) => timer.due <= clock.now && timers.delete(timer) && timer.action();
  performance.now = () => clock.now;
  globalThis.clearTimeout = (timer) => timers.delete(timer);
  globalThis.setTimeout = (action, delay) => {
    const timer = { action, due: clock.now + delay, unref() {} }; // fetch calls unref.
    timers.add(timer);
    if (delay === 0) setImmediate(runIfDue, timer);
    return timer;
  };
  t.after(() => {
    delete performance.now;
    Object.assign(globalThis, realTimers);
  });
  return (duration) => {
    clock.now += duration;
    timers.forEach(runIfDue);
  };
}
