from django.db import models


class Question(models.Model):
    text = models.CharField(max_length=200, unique=True)


class Choice(models.Model):
    question = models.ForeignKey(Question, on_delete=models.CASCADE)
    votes = models.IntegerField(default=0)
