// The pages of the manual link to each other's Markdown files. This points those links to the modules that show them.
// `data-page` is the path of the present page in the folder `docs`.
{
  const { dataset, parentElement: text } = document.currentScript;
  const modulePath = (page) => page.toLowerCase().replace(/\.md$/, "/").replace(/readme\/$/, "");
  const manual = modulePath(dataset.page).replace(/[^/]+/g, "..");
  for (const element of text.querySelectorAll("a[href], img")) {
    const link = element.getAttribute("href") ?? element.getAttribute("src");
    const isForRepository = !/^(#|\w+:)/.test(link) && !/\/(index|\w+\.\w+)\.html/.test(link);
    if (!isForRepository) continue;
    const { pathname, hash } = new URL(link, `file:///docs/${dataset.page}`);
    const page = pathname.match(/^\/docs\/(.*\.md)$/)?.[1];
    if (page) {
      element.href = `${manual}${modulePath(page)}index.html${hash}`;
    } else {
      // Plots and other files have no module.
      element.replaceWith(element.alt ?? "", ...element.childNodes, ` (${pathname.slice(1)} in the repository)`);
    }
  }
}
