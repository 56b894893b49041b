/** The nodes of a real cluster, which the Go tests provide. */
export const endpoints = process.env.CARTWHEEL_TEST_ENDPOINTS?.split(",");
export const needsCluster = { skip: !endpoints && "set CARTWHEEL_TEST_ENDPOINTS to the URLs of a new cluster of three nodes" };

export async function collect(iterable, items = []) {
  for await (const item of iterable) items.push(item);
  return items;
}
