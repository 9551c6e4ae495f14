"""Three workers share a study. Each asks only for trials above the highest id that it has seen finished."""
from concurrent.futures import ThreadPoolExecutor

import optuna
from run_steps import equal, step

URL = "postgresql+psycopg2://"
optuna.logging.set_verbosity(optuna.logging.ERROR)
workers = []


def load():
    return optuna.load_study(study_name="shop", storage=URL, sampler=optuna.samplers.RandomSampler())


def optimize(worker, trials):
    worker.optimize(lambda trial: trial.suggest_float("x", -1, 1) ** 2, n_trials=trials)


def side_by_side():
    with ThreadPoolExecutor() as pool:
        list(pool.map(optimize, workers, [25] * 3))


def in_turn():
    for worker in workers * 5:
        optimize(worker, 1)
        worker.get_trials()


step("a study", lambda: optuna.create_study(study_name="shop", storage=URL))
step("workers", lambda: workers.extend(load() for _ in range(3)))
step("trials side by side", side_by_side)
step("trials in turn", in_turn)
step("each worker sees all trials", lambda: equal([len(worker.trials) for worker in workers], [90] * 3))
step("each trial has its own number", lambda: equal([trial.number for trial in load().trials], list(range(90))))
step("the best trial", lambda: equal(workers[0].best_value, min(trial.value for trial in load().trials)))
